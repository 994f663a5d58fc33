"""Metrics, logs, Grafana dashboards and Prometheus alert rules."""
