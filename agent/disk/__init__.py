"""Disk usage of sandboxes and volumes: measurement, limits and garbage collection."""
