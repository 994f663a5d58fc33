"""The processes that run beside each task. They are forks of the launcher and import little."""
