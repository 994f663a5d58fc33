"""Commands that act on one task or show the resource usage of tasks."""
