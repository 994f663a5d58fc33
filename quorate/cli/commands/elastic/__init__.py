"""The `quorate elastic` commands."""
