"""The files that `quorate monitoring export` writes for Prometheus and Grafana."""
