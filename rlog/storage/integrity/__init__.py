"""Detect damage in a data file, and quarantine the file so that its member can recover."""
