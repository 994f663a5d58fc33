"""Alias of `quorate.cli.main`: scripts installed by release 0.1.0 import `main` from here."""

from quorate.cli.main import main

__all__ = ["main"]
