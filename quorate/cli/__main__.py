"""`python -m master.ctl`, where the `quorate` script is not installed."""

from quorate.cli.main import main

main()
