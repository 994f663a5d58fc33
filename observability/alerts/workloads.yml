# Alerts about services, jobs and their schedulers. They need the rules in recording.yml.
groups:
  - name: quorate-workloads
    rules:
      - alert: QuorateOomKills
        expr: sum by (cluster, framework, role, workload) (increase(quorate_workload_oom_kills_total[15m])) > 0
        labels: {severity: warn}
        annotations:
          summary: The kernel killed a process of {{ $labels.workload }} for lack of memory
          description: Raise its memory request, or fix a leak. See `quorate capacity size`.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateoomkills"
      - alert: QuorateThrottling
        expr: cluster_workload:quorate_workload_throttled:ratio5m > 0.25
        for: 15m
        labels: {severity: warn}
        annotations:
          summary: "{{ $labels.workload }} is throttled in {{ $value | humanizePercentage }} of its CPU periods"
          description: Raise its CPU request or limit, or add instances.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratethrottling"
      - alert: QuorateJobMissed
        expr: sum by (cluster, framework, role, workload) (increase(quorate_cron_runs_ended_total{outcome="missed"}[30m])) > 0
        labels: {severity: warn}
        annotations:
          summary: The job {{ $labels.workload }} missed a run
          description: "`quorate cron history JOB` gives the reason."
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratejobmissed"
      - alert: QuorateJobFailed
        expr: sum by (cluster, framework, role, workload) (increase(quorate_cron_runs_ended_total{outcome=~"failed|lost"}[30m])) > 0
        labels: {severity: warn}
        annotations:
          summary: A run of the job {{ $labels.workload }} failed after all retries
          description: "`quorate cron history JOB` gives the reason."
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quoratejobfailed"
      - alert: QuorateServiceDegraded
        expr: >
          max by (cluster, framework, role, workload) (quorate_service_instances{state="wanted"})
          - max by (cluster, framework, role, workload) (quorate_service_instances{state="available"}) > 0
        for: 15m
        labels: {severity: warn}
        annotations:
          summary: The service {{ $labels.workload }} lacks {{ $value }} instances
          description: "`quorate service status SERVICE` gives the reason for each instance."
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateservicedegraded"
      # A scheduler whose replicas are all down exports nothing, so the last hour shows that it exists.
      - alert: QuorateSchedulerNoLeader
        expr: >
          max by (cluster, framework) (max_over_time(quorate_scheduler_is_leader[1h]))
          unless max by (cluster, framework) (quorate_scheduler_is_leader) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: No replica of the scheduler {{ $labels.framework }} leads
          description: Tasks keep running, but failed instances are not replaced and jobs do not start.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateschedulernoleader"
      - alert: QuorateSchedulerStorageFull
        expr: max by (cluster, framework) (quorate_scheduler_storage_full) == 1
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: The scheduler {{ $labels.framework }} has no room for new definitions
          description: Remove services or jobs that are not needed, or start a second scheduler.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateschedulerstoragefull"
      - alert: QuorateSchedulerRoleStorageHigh
        expr: >
          max by (cluster, framework, role) (quorate_scheduler_storage_used_bytes)
          / max by (cluster, framework, role) (quorate_scheduler_storage_limit_bytes) > 0.9
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: The role {{ $labels.role }} uses {{ $value | humanizePercentage }} of its room in {{ $labels.framework }}
          description: At its limit, the scheduler refuses the role's new definitions. Remove those that are not needed.
          runbook_url: "{{ $externalURL }}/user/runbooks.html#quorateschedulerrolestoragehigh"
