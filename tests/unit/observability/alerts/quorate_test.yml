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
              runbook_url: /user/runbooks.html#quoratenoleader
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
              description: One of them is partitioned and will step down. If it lasts, two clusters may have the same `cluster` label.
              runbook_url: /user/runbooks.html#quoratetwoleaders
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
              runbook_url: /user/runbooks.html#quoratemanyagentsunreachable
      - eval_time: 4m
        alertname: QuorateAgentsUnreachable
        exp_alerts:
          - exp_labels: {severity: warn}
            exp_annotations:
              summary: "3 agents are unreachable"
              description: Their tasks may still run. `quorate agent list` names them.
              runbook_url: /user/runbooks.html#quorateagentsunreachable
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
              runbook_url: /user/runbooks.html#quorateagentsheld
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
              runbook_url: /user/runbooks.html#quorateleaderflapping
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
              runbook_url: /user/runbooks.html#quoratecapacityshort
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
              runbook_url: /user/runbooks.html#quorateslowdisk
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
              runbook_url: /user/runbooks.html#quoratemasterdown
  - name: a role with a small share waits
    interval: 1m
    input_series:
      - {series: 'quorate_role_dominant_share{role="web"}', values: '0.6x60'}
      - {series: 'quorate_role_weight{role="web"}', values: '1x60'}
      - {series: 'quorate_role_wanted_tasks{role="web"}', values: '0x60'}
      - {series: 'quorate_role_dominant_share{role="cron"}', values: '0.1x60'}
      - {series: 'quorate_role_weight{role="cron"}', values: '1x60'}
      - {series: 'quorate_role_wanted_tasks{role="cron"}', values: '2x60'}
    alert_rule_test:
      - {eval_time: 20m, alertname: QuorateUnfairShares, exp_alerts: []}
      - eval_time: 45m
        alertname: QuorateUnfairShares
        exp_alerts:
          - exp_labels: {severity: warn}
            exp_annotations:
              summary: A role has waited for half an hour with less than a third of another role's weighted share
              description: Long tasks hold the resources, or the waiting tasks fit on no agent. See `quorate role list`.
              runbook_url: /user/runbooks.html#quorateunfairshares
  - name: the role with the small share wants nothing
    interval: 1m
    input_series:
      - {series: 'quorate_role_dominant_share{role="web"}', values: '0.6x60'}
      - {series: 'quorate_role_weight{role="web"}', values: '1x60'}
      - {series: 'quorate_role_wanted_tasks{role="web"}', values: '0x60'}
      - {series: 'quorate_role_dominant_share{role="cron"}', values: '0.1x60'}
      - {series: 'quorate_role_weight{role="cron"}', values: '1x60'}
      - {series: 'quorate_role_wanted_tasks{role="cron"}', values: '0x60'}
    alert_rule_test:
      - {eval_time: 45m, alertname: QuorateUnfairShares, exp_alerts: []}
  - name: the waiting role is at its own limit
    interval: 1m
    input_series:
      - {series: 'quorate_role_dominant_share{role="web"}', values: '0.6x60'}
      - {series: 'quorate_role_weight{role="web"}', values: '1x60'}
      - {series: 'quorate_role_wanted_tasks{role="web"}', values: '0x60'}
      - {series: 'quorate_role_dominant_share{role="cron"}', values: '0.1x60'}
      - {series: 'quorate_role_weight{role="cron"}', values: '1x60'}
      - {series: 'quorate_role_wanted_tasks{role="cron"}', values: '2x60'}
      - {series: 'quorate_role_quota_used{role="cron",resource="cpus"}', values: '4x60'}
      - {series: 'quorate_role_quota_limit{role="cron",resource="cpus"}', values: '4x60'}
    alert_rule_test:
      - {eval_time: 45m, alertname: QuorateUnfairShares, exp_alerts: []}
  - name: slow commits
    interval: 1m
    input_series:
      - {series: 'quorate_log_commit_seconds_bucket{le="0.5"}', values: '0+100x10 1090+90x20'}
      - {series: 'quorate_log_commit_seconds_bucket{le="1"}', values: '0+100x31'}
      - {series: 'quorate_log_commit_seconds_bucket{le="+Inf"}', values: '0+100x31'}
    alert_rule_test:
      - {eval_time: 10m, alertname: QuorateSlowCommits, exp_alerts: []}
      - eval_time: 25m
        alertname: QuorateSlowCommits
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: 1 in 100 commits takes over half a second
              description: Launches and kills are slow. Compare fsync latency and load of the masters.
              runbook_url: /user/runbooks.html#quorateslowcommits
  - name: two clusters with one leader each, until all masters of one stop responding
    interval: 1m
    input_series:
      - {series: 'quorate_log_is_leader{cluster="a"}', values: '1x10'}
      - {series: 'quorate_log_is_leader{cluster="b"}', values: '1x3 stale'}
      - {series: 'up{cluster="a",job="quorate-master"}', values: '1x10'}
      - {series: 'up{cluster="b",job="quorate-master"}', values: '1x3 0x6'}
    alert_rule_test:
      - {eval_time: 3m, alertname: QuorateTwoLeaders, exp_alerts: []}
      - {eval_time: 3m, alertname: QuorateNoLeader, exp_alerts: []}
      - eval_time: 6m
        alertname: QuorateNoLeader
        exp_alerts:
          - exp_labels: {severity: page, cluster: b}
            exp_annotations:
              summary: The cluster has no leader
              description: Tasks keep running, but none can be launched or killed. A quorum of masters must reach each other. See `quorate master list`.
              runbook_url: /user/runbooks.html#quoratenoleader
  - name: no series at all
    interval: 1m
    input_series:
      - {series: 'unrelated', values: '1x5'}
    alert_rule_test:
      - eval_time: 2m
        alertname: QuorateNoLeader
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: The cluster has no leader
              description: Tasks keep running, but none can be launched or killed. A quorum of masters must reach each other. See `quorate master list`.
              runbook_url: /user/runbooks.html#quoratenoleader
  - name: three masters see the same three leader changes
    interval: 1m
    input_series:
      - {series: 'quorate_log_leader_changes_total{instance="m1"}', values: '1x12 2 3 4x6'}
      - {series: 'quorate_log_leader_changes_total{instance="m2"}', values: '1x12 2 3 4x6'}
      - {series: 'quorate_log_leader_changes_total{instance="m3"}', values: '1x12 2 3 4x6'}
    alert_rule_test:
      - {eval_time: 18m, alertname: QuorateLeaderFlapping, exp_alerts: []}
