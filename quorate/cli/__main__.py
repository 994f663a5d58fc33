"""`python -m quorate.cli`, where the `quorate` script is not installed."""

from quorate.cli.main import main

main()
