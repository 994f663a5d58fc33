"""Alias of `quorate.cli.commands.state`, kept for programs written against release 0.1.0."""

import runpy

if __name__ == "__main__":
    runpy.run_module("quorate.cli.commands.state", run_name="__main__")
