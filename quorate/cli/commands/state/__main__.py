"""Entry point of the `quorate state` process."""

from quorate.cli.commands.state.commands import main

main()
