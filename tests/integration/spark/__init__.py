"""Real Spark releases on a real cluster."""
