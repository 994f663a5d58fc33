"""Prometheus metrics of the daemons, and the endpoint that serves them."""
