"""Starts `quorate state` as a process of its own."""

from quorate.cli.commands.state.commands import main

main()
