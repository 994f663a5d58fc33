"""Cgroup v1 and v2 support. Each agent manages its own subtree in every mounted hierarchy."""
