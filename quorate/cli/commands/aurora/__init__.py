"""The `quorate aurora` commands."""
