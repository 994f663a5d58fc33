"""Evaluate `.aurora` files. They are Python programs, so only the client imports this package."""
