"""The master's state machine: pure, synchronous and deterministic."""
