"""Agent lifecycle: registration, failure detection, draining and maintenance."""
