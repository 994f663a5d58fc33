"""What-if questions, answered by running the master's core on a model of the cluster."""
