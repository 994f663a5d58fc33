"""Alias of `quorate.cli.commands.state`, kept for programs written against release 0.1.0."""
