rule_files: [quorate.yml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - {series: 'quorate_log_is_leader{instance="m1"}', values: '1 1 1 1 0 0 0 0 0 0'}
      - {series: 'quorate_log_is_leader{instance="m2"}', values: '0 0 0 0 0 0 0 0 0 0'}
    alert_rule_test:
      - {eval_time: 45s, alertname: QuorateNoLeader, exp_alerts: []}
      - eval_time: 90s
        alertname: QuorateNoLeader
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: The cluster has no leader
              description: Tasks keep running, but none can be launched or killed. A quorum of masters must reach each other. See `quorate master list`.
  - interval: 15s
    input_series:
      - {series: 'quorate_log_is_leader{instance="m1"}', values: '1x10'}
      - {series: 'quorate_log_is_leader{instance="m2"}', values: '0 1 1 1 1 1 1'}
    alert_rule_test:
      - {eval_time: 15s, alertname: QuorateTwoLeaders, exp_alerts: []}
      - eval_time: 60s
        alertname: QuorateTwoLeaders
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: Two masters report that they are the leader
              description: One of them is partitioned and will step down. If it lasts, two clusters may share one scrape job.
  - interval: 1m
    input_series:
      - {series: 'quorate_agents{state="unreachable",instance="m1"}', values: '0 0 3 3 3 3'}
      - {series: 'quorate_agents{state="connected",instance="m1"}', values: '9 9 6 6 6 6'}
    alert_rule_test:
      - {eval_time: 1m, alertname: QuorateManyAgentsUnreachable, exp_alerts: []}
      - eval_time: 4m
        alertname: QuorateManyAgentsUnreachable
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: More than a fifth of the agents are unreachable
              description: The cause is probably the network or the masters. Do not remove agents before you know the cause.
      - eval_time: 4m
        alertname: QuorateAgentsUnreachable
        exp_alerts:
          - exp_labels: {severity: warn}
            exp_annotations:
              summary: "3 agents are unreachable"
              description: Their tasks may still run. `quorate agent list` names them.
  - interval: 1m
    input_series:
      - {series: 'quorate_agents_held{instance="m1"}', values: '0 0 12 12'}
    alert_rule_test:
      - {eval_time: 1m, alertname: QuorateAgentsHeld, exp_alerts: []}
      - eval_time: 3m
        alertname: QuorateAgentsHeld
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: "12 agents stopped responding at once and are held by the mass-failure guard"
              description: The cause is probably the network, the power supply or the masters. Frameworks do not replace the tasks of these agents. If the hosts are down, run `quorate agent release`.
  - interval: 1m
    input_series:
      - {series: 'quorate_log_leader_changes_total{instance="m1"}', values: '0 1 2 3 4 5 6 7 8 9 10'}
    alert_rule_test:
      - eval_time: 10m
        alertname: QuorateLeaderFlapping
        exp_alerts:
          - exp_labels: {severity: warn}
            exp_annotations:
              summary: Leadership changed more than 3 times in 10 minutes
              description: Look for slow disks (fsync latency), overloaded machines, or a flapping network between masters.
  - interval: 1m
    input_series:
      - {series: 'quorate_resources_allocated{resource="cpus",instance="m1"}', values: '95x30'}
      - {series: 'quorate_resources_capacity{resource="cpus",instance="m1"}', values: '100x30'}
      - {series: 'quorate_resources_allocated{resource="mem",instance="m1"}', values: '50x30'}
      - {series: 'quorate_resources_capacity{resource="mem",instance="m1"}', values: '100x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: QuorateCapacityShort
        exp_alerts:
          - exp_labels: {severity: warn, resource: cpus}
            exp_annotations:
              summary: Over 90 % of all cpus is allocated
              description: Compare with actual usage. Large tasks may not fit anywhere any more.
  - interval: 1m
    input_series:
      - {series: 'quorate_log_fsync_seconds_bucket{le="0.05",instance="m1"}', values: '0+10x20'}
      - {series: 'quorate_log_fsync_seconds_bucket{le="0.5",instance="m1"}', values: '0+100x20'}
      - {series: 'quorate_log_fsync_seconds_bucket{le="+Inf",instance="m1"}', values: '0+100x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: QuorateSlowDisk
        exp_alerts:
          - exp_labels: {severity: warn, instance: m1}
            exp_annotations:
              summary: 1 in 100 fsyncs on m1 takes over 100 ms
              description: Every launch waits for a majority's disks. Move the data directory to a faster or less shared disk.
  - interval: 15s
    input_series:
      - {series: 'up{job="quorate-master",instance="m3"}', values: '1 1 0 0 0 0 0 0 0 0'}
    alert_rule_test:
      - eval_time: 2m
        alertname: QuorateMasterDown
        exp_alerts:
          - exp_labels: {severity: warn, instance: m3, job: quorate-master}
            exp_annotations:
              summary: Master m3 does not respond
              description: The cluster survives as long as a majority is up. Restart it with its data directory.
