"""Commands that drain agents and schedule their maintenance."""
