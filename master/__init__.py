"""The master: allocates the agents' resources and records its decisions in a replicated log."""
