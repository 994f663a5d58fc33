# Alerts about capacity and quotas. They need the rules in recording.yml.
groups:
  - name: quorate-capacity
    rules:
      # A cluster with one rack cannot survive its loss at any size, so it is not reported.
      - alert: QuorateCannotSurviveRackLoss
        expr: >
          cluster:quorate_resources_allocated:max - cluster:quorate_resources_capacity:max
          + max by (cluster, resource) (cluster_rack:quorate_rack_capacity:max{rack!=""}) > 0
          and count by (cluster, resource) (cluster_rack:quorate_rack_capacity:max > 0) > 1
        for: 15m
        labels: {severity: warn}
        annotations:
          summary: The allocated {{ $labels.resource }} would not fit after the loss of the largest rack
          description: Add agents in the smaller racks, or shrink requests. See `quorate capacity fit --without rack=NAME`.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratecannotsurviverackloss"
      # The last condition ignores the daily rise, which stays below the peak of the week.
      - alert: QuorateFullWithinADay
        expr: >
          predict_linear(cluster:quorate_resources_allocated:max[6h], 86400) > cluster:quorate_resources_capacity:max
          and cluster:quorate_resources_allocated:max > 0.5 * cluster:quorate_resources_capacity:max
          and cluster:quorate_resources_allocated:max > cluster:quorate_resources_allocated:max offset 1h
          unless cluster:quorate_resources_allocated:max
          <= max_over_time(cluster:quorate_resources_allocated:max[7d] offset 6h)
        for: 1h
        labels: {severity: warn}
        annotations:
          summary: Allocated {{ $labels.resource }} is at a weekly high, and its trend reaches the capacity within a day
          description: Find the growing role on the roles dashboard. Add agents or set a quota.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratefullwithinaday"
      # The peak of this week, plus twice its growth since the peak of the week before.
      - alert: QuorateFullWithinTwoWeeks
        expr: >
          3 * max_over_time(cluster:quorate_resources_allocated:max[7d])
          - 2 * max_over_time(cluster:quorate_resources_allocated:max[7d] offset 7d)
          > cluster:quorate_resources_capacity:max
          and cluster:quorate_resources_allocated:max offset 13d
        for: 1h
        labels: {severity: warn}
        annotations:
          summary: The weekly peak of allocated {{ $labels.resource }} will exceed the capacity within two weeks
          description: See `quorate capacity forecast` for a date and its range, and order machines.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratefullwithintwoweeks"
      - alert: QuorateWorkWaitsTooLong
        expr: max by (cluster, role) (quorate_role_oldest_wait_seconds) > 300
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: A task in role {{ $labels.role }} has waited for {{ $value | humanizeDuration }}
          description: "`quorate explain FRAMEWORK` gives the reason for each agent."
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateworkwaitstoolong"
      # The limit is nearly used up, or the average waiting task would exceed it.
      - alert: QuorateQuotaReached
        expr: >
          max by (cluster, role, resource) (
            quorate_role_quota_used >= 0.95 * (quorate_role_quota_limit > 0)
            or quorate_role_quota_used
            + quorate_role_wanted / ignoring (resource) group_left () (quorate_role_wanted_tasks > 0)
            > quorate_role_quota_limit
          )
        for: 15m
        labels: {severity: warn}
        annotations:
          summary: Role {{ $labels.role }} has reached its quota of {{ $labels.resource }}
          description: Further tasks wait even if agents are free. See `quorate quota list`.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratequotareached"
