"""Building blocks for state machines. This package performs no I/O."""
