"""The `quorate cron` commands."""
