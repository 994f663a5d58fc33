# Alert rules. Each names the problem and the first thing to check. See docs/operations/monitoring.md.
groups:
  - name: quorate
    rules:
      - alert: QuorateNoLeader
        expr: (sum(quorate_log_is_leader) or vector(0)) == 0
        for: 15s
        labels: {severity: page}
        annotations:
          summary: The cluster has no leader
          description: Tasks keep running, but none can be launched or killed. A quorum of masters must reach each other. See `quorate master list`.
      - alert: QuorateTwoLeaders
        expr: sum(quorate_log_is_leader) > 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: Two masters report that they are the leader
          description: One of them is partitioned and will step down. If it lasts, two clusters may share one scrape job.
      - alert: QuorateMasterDown
        expr: up{job="quorate-master"} == 0
        for: 1m
        labels: {severity: warn}
        annotations:
          summary: Master {{ $labels.instance }} does not respond
          description: The cluster survives as long as a majority is up. Restart it with its data directory.
      - alert: QuorateLeaderFlapping
        expr: max(increase(quorate_log_leader_changes_total[10m])) > 3
        labels: {severity: warn}
        annotations:
          summary: Leadership changed more than 3 times in 10 minutes
          description: Look for slow disks (fsync latency), overloaded machines, or a flapping network between masters.
      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(quorate_log_fsync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: 1 in 100 fsyncs on {{ $labels.instance }} takes over 100 ms
          description: Every launch waits for a majority's disks. Move the data directory to a faster or less shared disk.
      - alert: QuorateSlowCommits
        expr: histogram_quantile(0.99, sum by (le) (rate(quorate_log_commit_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 1 in 100 commits takes over half a second
          description: Launches and kills are slow. Compare fsync latency and load of the masters.
      - alert: QuorateAgentsUnreachable
        expr: max(quorate_agents{state="unreachable"}) > 0
        for: 1m
        labels: {severity: warn}
        annotations:
          summary: "{{ $value }} agents are unreachable"
          description: Their tasks may still run. `quorate agent list` names them.
      - alert: QuorateManyAgentsUnreachable
        expr: max(quorate_agents{state="unreachable"}) > 0.2 * sum(max by (state) (quorate_agents))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: More than a fifth of the agents are unreachable
          description: The cause is probably the network or the masters. Do not remove agents before you know the cause.
      - alert: QuorateAgentsHeld
        expr: max(quorate_agents_held) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} agents stopped responding at once and are held by the mass-failure guard"
          description: The cause is probably the network, the power supply or the masters. Frameworks do not replace the tasks of these agents. If the hosts are down, run `quorate agent release`.
      - alert: QuorateUnfairShares
        expr: >
          max(max by (role) (quorate_role_dominant_share) / max by (role) (quorate_role_weight))
          > 3 * min(max by (role) (quorate_role_dominant_share) / max by (role) (quorate_role_weight))
          and max(quorate_offers_outstanding) == 0
        for: 30m
        labels: {severity: warn}
        annotations:
          summary: Roles' weighted shares differ by more than a factor of 3 for half an hour
          description: A role holds resources with long tasks, or another declines its offers. See `quorate role list`.
      - alert: QuorateCapacityShort
        expr: max by (resource) (quorate_resources_allocated) > 0.9 * max by (resource) (quorate_resources_capacity)
        for: 15m
        labels: {severity: warn}
        annotations:
          summary: Over 90 % of all {{ $labels.resource }} is allocated
          description: Compare with actual usage. Large tasks may not fit anywhere any more.
