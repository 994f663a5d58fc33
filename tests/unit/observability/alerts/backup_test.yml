rule_files: [quorate.yml]
evaluation_interval: 1h
tests:
  - name: the backups stop after the tenth hour
    interval: 1h
    input_series:
      - {series: 'quorate_log_backup_timestamp_seconds{instance="m1"}', values: '0+3600x10 36000x30'}
      - {series: 'quorate_log_backup_timestamp_seconds{instance="m2"}', values: '0x41'}
    alert_rule_test:
      - {eval_time: 36h, alertname: QuorateBackupOverdue, exp_alerts: []}
      - eval_time: 40h
        alertname: QuorateBackupOverdue
        exp_alerts:
          - exp_labels: {severity: warn}
            exp_annotations:
              summary: No master has a scheduled backup from the last day
              description: The masters log the reason of each failed backup.
              runbook_url: /user/runbooks.html#quoratebackupoverdue
