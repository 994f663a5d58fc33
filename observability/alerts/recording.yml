# Recording rules. The leader's gauges move to another instance at each failover, so queries over
# long ranges use these series, which have no instance.
groups:
  - name: quorate-recording
    rules:
      - record: cluster:quorate_resources_capacity:max
        expr: max by (cluster, resource) (quorate_resources_capacity)
      - record: cluster:quorate_resources_allocated:max
        expr: max by (cluster, resource) (quorate_resources_allocated)
      - record: cluster:quorate_resources_used:max
        expr: max by (cluster, resource) (quorate_resources_used)
      - record: cluster_rack:quorate_rack_capacity:max
        expr: max by (cluster, zone, rack, resource) (quorate_rack_capacity)
      - record: cluster_workload:quorate_workload_throttled:ratio5m
        expr: >
          sum by (cluster, framework, role, workload) (rate(quorate_workload_cpu_throttled_periods_total[5m]))
          / (sum by (cluster, framework, role, workload) (rate(quorate_workload_cpu_periods_total[5m])) > 0)
