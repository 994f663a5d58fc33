"""The table of built-in schedulers, and the supervisor behind `quorate scheduler`."""
