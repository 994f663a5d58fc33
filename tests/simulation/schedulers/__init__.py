"""A model-based test of the five shared schedulers in one simulated cluster."""
