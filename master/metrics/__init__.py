"""Derives the metrics of a master from its state, its decisions and the agents' reports."""
