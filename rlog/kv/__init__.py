"""The key-value state machine: spaces with keys, leases and journals. It performs no I/O."""
