"""Alias of `quorate.cli`, kept for programs written against release 0.1.0."""
