"""Entry point for `python -m quorate.cli`, which works without the installed `quorate` script."""

from quorate.cli.main import main

main()
