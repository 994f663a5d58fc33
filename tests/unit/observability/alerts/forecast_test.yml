rule_files: [recording.yml, capacity.yml]
evaluation_interval: 1h
group_eval_order: [quorate-recording, quorate-capacity]
tests:
  - name: steady growth
    interval: 1h
    input_series:
      - {series: 'quorate_resources_allocated{resource="cpus"}', values: '40x24 42+2x20'}
      - {series: 'quorate_resources_capacity{resource="cpus"}', values: '100x50'}
    alert_rule_test:
      - {eval_time: 24h, alertname: QuorateFullWithinADay, exp_alerts: []}
      - eval_time: 38h
        alertname: QuorateFullWithinADay
        exp_alerts:
          - exp_labels: {severity: warn, resource: cpus}
            exp_annotations:
              summary: Allocated cpus is at a weekly high, and its trend reaches the capacity within a day
              description: Find the growing role on the roles dashboard. Add agents or set a quota.
              runbook_url: /user/runbooks.html#quoratefullwithinaday
  - name: the same rise on each day
    interval: 1h
    input_series:
      - {series: 'quorate_resources_allocated{resource="cpus"}', values: '30x5 30+5x11 85-10x5 30x5 30+5x11 85-10x5 30x5 30+5x11 85-10x5'}
      - {series: 'quorate_resources_capacity{resource="cpus"}', values: '100x72'}
    alert_rule_test:
      - {eval_time: 39h, alertname: QuorateFullWithinADay, exp_alerts: []}
      - {eval_time: 65h, alertname: QuorateFullWithinADay, exp_alerts: []}
  - name: one large deployment and no further growth
    interval: 1h
    input_series:
      - {series: 'quorate_resources_allocated{resource="cpus"}', values: '40x24 80x10'}
      - {series: 'quorate_resources_capacity{resource="cpus"}', values: '100x40'}
    alert_rule_test:
      - {eval_time: 26h, alertname: QuorateFullWithinADay, exp_alerts: []}
      - {eval_time: 28h, alertname: QuorateFullWithinADay, exp_alerts: []}
  - name: the weekly peak grows by 15 of 100
    interval: 1h
    input_series:
      - {series: 'quorate_resources_allocated{resource="cpus"}', values: '60x167 75x168'}
      - {series: 'quorate_resources_capacity{resource="cpus"}', values: '100x336'}
    alert_rule_test:
      - {eval_time: 200h, alertname: QuorateFullWithinTwoWeeks, exp_alerts: []}
      - eval_time: 330h
        alertname: QuorateFullWithinTwoWeeks
        exp_alerts:
          - exp_labels: {severity: warn, resource: cpus}
            exp_annotations:
              summary: The weekly peak of allocated cpus will exceed the capacity within two weeks
              description: See `quorate capacity forecast` for a date and its range, and order machines.
              runbook_url: /user/runbooks.html#quoratefullwithintwoweeks
  - name: the weekly peak is high but does not grow
    interval: 1h
    input_series:
      - {series: 'quorate_resources_allocated{resource="cpus"}', values: '95x336'}
      - {series: 'quorate_resources_capacity{resource="cpus"}', values: '100x336'}
    alert_rule_test:
      - {eval_time: 330h, alertname: QuorateFullWithinTwoWeeks, exp_alerts: []}
