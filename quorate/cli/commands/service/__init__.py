"""The `quorate service` commands."""
