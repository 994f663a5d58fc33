"""`quorate scheduler`: run all built-in schedulers from one configuration file."""
