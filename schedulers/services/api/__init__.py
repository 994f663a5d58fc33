"""The HTTP routes of the services scheduler, and the JSON of their responses."""
