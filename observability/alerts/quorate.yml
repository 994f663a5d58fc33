# Alerts about masters and agents. They need no recording rules, and the label `cluster` is optional.
groups:
  - name: quorate
    rules:
      - alert: QuorateNoLeader
        expr: >
          sum by (cluster) (quorate_log_is_leader) == 0
          or max by (cluster) (up{job="quorate-master"}) == 0
          or (absent(quorate_log_is_leader) unless on () up{job="quorate-master"}) - 1
        for: 15s
        labels: {severity: page}
        annotations:
          summary: The cluster has no leader
          description: Tasks keep running, but none can be launched or killed. A quorum of masters must reach each other. See `quorate master list`.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratenoleader"
      - alert: QuorateTwoLeaders
        expr: sum by (cluster) (quorate_log_is_leader) > 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: Two masters report that they are the leader
          description: One of them is partitioned and will step down. If it lasts, two clusters may have the same `cluster` label.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratetwoleaders"
      - alert: QuorateMasterDown
        expr: up{job="quorate-master"} == 0
        for: 1m
        labels: {severity: warn}
        annotations:
          summary: Master {{ $labels.instance }} does not respond
          description: The cluster survives as long as a majority is up. Restart it with its data directory.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratemasterdown"
      - alert: QuorateLeaderFlapping
        expr: round(max by (cluster) (increase(quorate_log_leader_changes_total[10m]))) > 3
        labels: {severity: warn}
        annotations:
          summary: Leadership changed more than 3 times in 10 minutes
          description: Look for slow disks (fsync latency), overloaded machines, or a flapping network between masters.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateleaderflapping"
      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, sum by (cluster, le, instance) (rate(quorate_log_fsync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: 1 in 100 fsyncs on {{ $labels.instance }} takes over 100 ms
          description: Every launch waits for a majority's disks. Move the data directory to a faster or less shared disk.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateslowdisk"
      - alert: QuorateSlowCommits
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(quorate_log_commit_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 1 in 100 commits takes over half a second
          description: Launches and kills are slow. Compare fsync latency and load of the masters.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateslowcommits"
      - alert: QuorateBackupOverdue
        expr: time() - max by (cluster) (quorate_log_backup_timestamp_seconds) > 26 * 3600
        for: 2h
        labels: {severity: warn}
        annotations:
          summary: No master has a scheduled backup from the last day
          description: The masters log the reason of each failed backup.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratebackupoverdue"
      - alert: QuorateAgentsUnreachable
        expr: max by (cluster) (quorate_agents{state="unreachable"}) > 0
        for: 1m
        labels: {severity: warn}
        annotations:
          summary: "{{ $value }} agents are unreachable"
          description: Their tasks may still run. `quorate agent list` names them.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateagentsunreachable"
      - alert: QuorateManyAgentsUnreachable
        expr: max by (cluster) (quorate_agents{state="unreachable"}) > 0.2 * sum by (cluster) (max by (cluster, state) (quorate_agents))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: More than a fifth of the agents are unreachable
          description: The cause is probably the network or the masters. Do not remove agents before you know the cause.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratemanyagentsunreachable"
      - alert: QuorateAgentsHeld
        expr: max by (cluster) (quorate_agents_held) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} agents stopped responding at once and are held by the mass-failure guard"
          description: The cause is probably the network, the power supply or the masters. Frameworks do not replace the tasks of these agents. If the hosts are down, run `quorate agent release`.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateagentsheld"
      - alert: QuorateUnfairShares
        expr: >
          max by (cluster) (quorate_role_dominant_share / quorate_role_weight)
          > 3 * min by (cluster) (
            quorate_role_dominant_share / quorate_role_weight
            and quorate_role_wanted_tasks > 0
            unless on (cluster, role) quorate_role_quota_used >= 0.95 * quorate_role_quota_limit
          )
        for: 30m
        labels: {severity: warn}
        annotations:
          summary: A role has waited for half an hour with less than a third of another role's weighted share
          description: Long tasks hold the resources, or the waiting tasks fit on no agent. See `quorate role list`.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateunfairshares"
      - alert: QuorateCapacityShort
        expr: max by (cluster, resource) (quorate_resources_allocated) > 0.9 * max by (cluster, resource) (quorate_resources_capacity)
        for: 15m
        labels: {severity: warn}
        annotations:
          summary: Over 90 % of all {{ $labels.resource }} is allocated
          description: Compare with actual usage. Large tasks may not fit anywhere any more.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratecapacityshort"
