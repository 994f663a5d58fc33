"""The agent, which offers the resources of one host and runs tasks on it."""
