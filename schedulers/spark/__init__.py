"""Run Spark applications, with executors and optionally the driver as tasks."""
