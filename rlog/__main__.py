"""Run a member of a standalone log: `python -m rlog`."""

from rlog.standalone.main import main

main()
