"""The state machine of the standalone log. This package performs no I/O."""
