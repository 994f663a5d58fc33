"""The `quorate stateful` commands."""
