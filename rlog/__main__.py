"""Starts a member of a log by itself as `python -m rlog`."""

from rlog.standalone.main import main

main()
