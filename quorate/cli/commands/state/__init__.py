"""The `quorate state` and `quorate journal` programs."""
