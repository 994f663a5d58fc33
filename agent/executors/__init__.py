"""Support for custom executors: framework programs that run several tasks in one container."""
