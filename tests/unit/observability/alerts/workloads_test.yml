rule_files: [recording.yml, workloads.yml]
evaluation_interval: 1m
group_eval_order: [quorate-recording, quorate-workloads]
tests:
  - name: workloads of one name and role in two schedulers
    interval: 1m
    input_series:
      - {series: 'quorate_workload_cpu_periods_total{framework="batch",role="web",workload="report"}', values: '0+6000x30'}
      - {series: 'quorate_workload_cpu_throttled_periods_total{framework="batch",role="web",workload="report"}', values: '0x30'}
      - {series: 'quorate_workload_cpu_periods_total{framework="cron",role="web",workload="report"}', values: '0+600x30'}
      - {series: 'quorate_workload_cpu_throttled_periods_total{framework="cron",role="web",workload="report"}', values: '0+300x30'}
    alert_rule_test:
      - eval_time: 25m
        alertname: QuorateThrottling
        exp_alerts:
          - exp_labels: {severity: warn, framework: cron, role: web, workload: report}
            exp_annotations:
              summary: report is throttled in 50% of its CPU periods
              description: Raise its CPU request or limit, or add instances.
              runbook_url: /user/runbooks.html#quoratethrottling

  - name: a first kill, counted by a new leader
    interval: 1m
    input_series:
      - {series: 'quorate_workload_oom_kills_total{role="web",workload="/web",instance="m1"}', values: '0x40'}
      - {series: 'quorate_workload_oom_kills_total{role="web",workload="/web",instance="m2"}', values: '_x10 0 1x30'}
    alert_rule_test:
      - {eval_time: 10m, alertname: QuorateOomKills, exp_alerts: []}
      - eval_time: 12m
        alertname: QuorateOomKills
        exp_alerts:
          - exp_labels: {severity: warn, role: web, workload: /web}
            exp_annotations:
              summary: The kernel killed a process of /web for lack of memory
              description: Raise its memory request, or fix a leak. See `quorate capacity size`.
              runbook_url: /user/runbooks.html#quorateoomkills
      - {eval_time: 30m, alertname: QuorateOomKills, exp_alerts: []}
  - name: one service is throttled in half of its periods and one in a tenth
    interval: 1m
    input_series:
      - {series: 'quorate_workload_cpu_periods_total{role="web",workload="/web"}', values: '0+600x30'}
      - {series: 'quorate_workload_cpu_throttled_periods_total{role="web",workload="/web"}', values: '0+300x30'}
      - {series: 'quorate_workload_cpu_periods_total{role="web",workload="/api"}', values: '0+600x30'}
      - {series: 'quorate_workload_cpu_throttled_periods_total{role="web",workload="/api"}', values: '0+60x30'}
    alert_rule_test:
      - {eval_time: 10m, alertname: QuorateThrottling, exp_alerts: []}
      - eval_time: 20m
        alertname: QuorateThrottling
        exp_alerts:
          - exp_labels: {severity: warn, role: web, workload: /web}
            exp_annotations:
              summary: /web is throttled in 50% of its CPU periods
              description: Raise its CPU request or limit, or add instances.
              runbook_url: /user/runbooks.html#quoratethrottling
  - name: a run is skipped, then one is missed, then one fails
    interval: 1m
    input_series:
      - {series: 'quorate_cron_runs_ended_total{role="web",workload="report",outcome="skipped"}', values: '0 1x60'}
      - {series: 'quorate_cron_runs_ended_total{role="web",workload="report",outcome="missed"}', values: '_x10 0 1x50'}
      - {series: 'quorate_cron_runs_ended_total{role="web",workload="report",outcome="failed"}', values: '_x20 0 1x40'}
    alert_rule_test:
      - {eval_time: 9m, alertname: QuorateJobMissed, exp_alerts: []}
      - eval_time: 12m
        alertname: QuorateJobMissed
        exp_alerts:
          - exp_labels: {severity: warn, role: web, workload: report}
            exp_annotations:
              summary: The job report missed a run
              description: '`quorate cron history JOB` gives the reason.'
              runbook_url: /user/runbooks.html#quoratejobmissed
      - {eval_time: 12m, alertname: QuorateJobFailed, exp_alerts: []}
      - eval_time: 22m
        alertname: QuorateJobFailed
        exp_alerts:
          - exp_labels: {severity: warn, role: web, workload: report}
            exp_annotations:
              summary: A run of the job report failed after all retries
              description: '`quorate cron history JOB` gives the reason.'
              runbook_url: /user/runbooks.html#quoratejobfailed
      - {eval_time: 45m, alertname: QuorateJobMissed, exp_alerts: []}
  - name: a short and then a long lack of instances
    interval: 1m
    input_series:
      - {series: 'quorate_service_instances{role="web",workload="/web",state="wanted"}', values: '3x40'}
      - {series: 'quorate_service_instances{role="web",workload="/web",state="available"}', values: '2x5 3x10 1x23'}
    alert_rule_test:
      - {eval_time: 16m, alertname: QuorateServiceDegraded, exp_alerts: []}
      - eval_time: 35m
        alertname: QuorateServiceDegraded
        exp_alerts:
          - exp_labels: {severity: warn, role: web, workload: /web}
            exp_annotations:
              summary: The service /web lacks 2 instances
              description: '`quorate service status SERVICE` gives the reason for each instance.'
              runbook_url: /user/runbooks.html#quorateservicedegraded
  - name: a failover, and then both replicas stop
    interval: 1m
    input_series:
      - {series: 'quorate_scheduler_is_leader{framework="cron",instance="a"}', values: '1x4 stale'}
      - {series: 'quorate_scheduler_is_leader{framework="cron",instance="b"}', values: '0x4 1x5 stale'}
    alert_rule_test:
      - {eval_time: 8m, alertname: QuorateSchedulerNoLeader, exp_alerts: []}
      - eval_time: 14m
        alertname: QuorateSchedulerNoLeader
        exp_alerts:
          - exp_labels: {severity: page, framework: cron}
            exp_annotations:
              summary: No replica of the scheduler cron leads
              description: Tasks keep running, but failed instances are not replaced and jobs do not start.
              runbook_url: /user/runbooks.html#quorateschedulernoleader
  - name: the storage fills up
    interval: 1m
    input_series:
      - {series: 'quorate_scheduler_storage_full{framework="cron"}', values: '0x5 1x10'}
    alert_rule_test:
      - {eval_time: 5m, alertname: QuorateSchedulerStorageFull, exp_alerts: []}
      - eval_time: 15m
        alertname: QuorateSchedulerStorageFull
        exp_alerts:
          - exp_labels: {severity: warn, framework: cron}
            exp_annotations:
              summary: The scheduler cron has no room for new definitions
              description: Remove services or jobs that are not needed, or start a second scheduler.
              runbook_url: /user/runbooks.html#quorateschedulerstoragefull
  - name: one role nears its limit
    interval: 1m
    input_series:
      - {series: 'quorate_scheduler_storage_used_bytes{framework="cron",role="web"}', values: '50x5 95x10'}
      - {series: 'quorate_scheduler_storage_limit_bytes{framework="cron",role="web"}', values: '100x16'}
      - {series: 'quorate_scheduler_storage_used_bytes{framework="cron",role="data"}', values: '5x16'}
      - {series: 'quorate_scheduler_storage_limit_bytes{framework="cron",role="data"}', values: '30x16'}
    alert_rule_test:
      - {eval_time: 5m, alertname: QuorateSchedulerRoleStorageHigh, exp_alerts: []}
      - eval_time: 15m
        alertname: QuorateSchedulerRoleStorageHigh
        exp_alerts:
          - exp_labels: {severity: warn, framework: cron, role: web}
            exp_annotations:
              summary: The role web uses 95% of its room in cron
              description: At its limit, the scheduler refuses the role's new definitions. Remove those that are not needed.
              runbook_url: /user/runbooks.html#quorateschedulerrolestoragehigh
