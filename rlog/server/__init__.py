"""Server code that a master and a standalone log member share."""
