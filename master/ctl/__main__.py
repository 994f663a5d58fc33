"""Alias of `python -m quorate.cli`, kept for programs written against release 0.1.0."""

from quorate.cli.main import main

main()
