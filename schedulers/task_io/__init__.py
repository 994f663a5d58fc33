"""The connections over which a scheduler reaches the output and input of its tasks."""
