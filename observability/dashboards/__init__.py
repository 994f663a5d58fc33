"""Grafana dashboards as code. `quorate monitoring export` writes them with their provisioning."""
