"""Preparation of task launches (sandbox, mounts, files, environment) and running of checks."""
