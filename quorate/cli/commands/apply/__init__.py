"""The commands `quorate apply` and `quorate plan`."""
