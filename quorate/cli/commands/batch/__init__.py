"""The `quorate batch` commands."""
