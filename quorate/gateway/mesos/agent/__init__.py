"""The gateway behind `quorate agent --http`, which serves the Mesos agent API."""
