"""Tests of the parsers for values and files."""
