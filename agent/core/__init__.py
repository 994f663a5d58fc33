"""The agent's state machine. It decides on commands and applies events without any I/O."""
