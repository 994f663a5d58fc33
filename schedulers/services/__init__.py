"""The services scheduler: long-running apps and pods behind Marathon's REST API."""
