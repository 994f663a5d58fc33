rule_files: [recording.yml, capacity.yml]
evaluation_interval: 1m
group_eval_order: [quorate-recording, quorate-capacity]
tests:
  - name: the allocation outgrows the two smaller racks, across a failover
    interval: 1m
    input_series:
      - {series: 'quorate_resources_allocated{resource="cpus",instance="m1"}', values: '60x20 61x5 stale'}
      - {series: 'quorate_resources_allocated{resource="cpus",instance="m2"}', values: '_x27 61x20'}
      - {series: 'quorate_resources_capacity{resource="cpus"}', values: '100x50'}
      - {series: 'quorate_rack_capacity{resource="cpus",rack="r1"}', values: '40x50'}
      - {series: 'quorate_rack_capacity{resource="cpus",rack="r2"}', values: '30x50'}
      - {series: 'quorate_rack_capacity{resource="cpus",rack="r3"}', values: '30x50'}
    alert_rule_test:
      - {eval_time: 20m, alertname: QuorateCannotSurviveRackLoss, exp_alerts: []}
      - eval_time: 37m
        alertname: QuorateCannotSurviveRackLoss
        exp_alerts:
          - exp_labels: {severity: warn, resource: cpus}
            exp_annotations:
              summary: The allocated cpus would not fit after the loss of the largest rack
              description: Add agents in the smaller racks, or shrink requests. See `quorate capacity fit --without rack=NAME`.
              runbook_url: /user/runbooks.html#quoratecannotsurviverackloss
  - name: a cluster with one rack
    interval: 1m
    input_series:
      - {series: 'quorate_resources_allocated{resource="cpus"}', values: '60x30'}
      - {series: 'quorate_resources_capacity{resource="cpus"}', values: '100x30'}
      - {series: 'quorate_rack_capacity{resource="cpus",rack="r1"}', values: '100x30'}
    alert_rule_test:
      - {eval_time: 30m, alertname: QuorateCannotSurviveRackLoss, exp_alerts: []}
  - name: one role waits and the other does not
    interval: 1m
    input_series:
      - {series: 'quorate_role_oldest_wait_seconds{role="web"}', values: '0+60x20'}
      - {series: 'quorate_role_oldest_wait_seconds{role="data"}', values: '20x20'}
    alert_rule_test:
      - {eval_time: 8m, alertname: QuorateWorkWaitsTooLong, exp_alerts: []}
      - eval_time: 12m
        alertname: QuorateWorkWaitsTooLong
        exp_alerts:
          - exp_labels: {severity: warn, role: web}
            exp_annotations:
              summary: A task in role web has waited for 12m 0s
              description: '`quorate explain FRAMEWORK` gives the reason for each agent.'
              runbook_url: /user/runbooks.html#quorateworkwaitstoolong
  - name: a limit is used up
    interval: 1m
    input_series:
      - {series: 'quorate_role_quota_used{resource="cpus",role="web"}', values: '5x20 10x20'}
      - {series: 'quorate_role_quota_limit{resource="cpus",role="web"}', values: '10x41'}
    alert_rule_test:
      - {eval_time: 20m, alertname: QuorateQuotaReached, exp_alerts: []}
      - eval_time: 40m
        alertname: QuorateQuotaReached
        exp_alerts:
          - exp_labels: {severity: warn, role: web, resource: cpus}
            exp_annotations:
              summary: Role web has reached its quota of cpus
              description: Further tasks wait even if agents are free. See `quorate quota list`.
              runbook_url: /user/runbooks.html#quoratequotareached
  - name: the waiting tasks fit below the limit in only one role
    interval: 1m
    input_series:
      - {series: 'quorate_role_quota_used{resource="cpus",role="web"}', values: '6x20'}
      - {series: 'quorate_role_quota_limit{resource="cpus",role="web"}', values: '10x20'}
      - {series: 'quorate_role_wanted{resource="cpus",role="web"}', values: '12x20'}
      - {series: 'quorate_role_wanted_tasks{role="web"}', values: '2x20'}
      - {series: 'quorate_role_quota_used{resource="cpus",role="data"}', values: '6x20'}
      - {series: 'quorate_role_quota_limit{resource="cpus",role="data"}', values: '10x20'}
      - {series: 'quorate_role_wanted{resource="cpus",role="data"}', values: '4x20'}
      - {series: 'quorate_role_wanted_tasks{role="data"}', values: '2x20'}
    alert_rule_test:
      - eval_time: 20m
        alertname: QuorateQuotaReached
        exp_alerts:
          - exp_labels: {severity: warn, role: web, resource: cpus}
            exp_annotations:
              summary: Role web has reached its quota of cpus
              description: Further tasks wait even if agents are free. See `quorate quota list`.
              runbook_url: /user/runbooks.html#quoratequotareached
