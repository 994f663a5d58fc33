"""Value types and validation rules that the master, the agent and clients share."""
