"""The agent's I/O: its session with the master, its operator API and the core's effects."""
