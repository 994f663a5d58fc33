"""Replace the `quorate` process with the program that implements a subcommand."""

import os
import sys
from typing import NoReturn

PROGRAMS = {
    "master": "master",
    "agent": "agent",
    "rlog": "rlog",
    "run": "schedulers.run",
    "state": "quorate.cli.commands.state",
    "journal": "quorate.cli.commands.state.journal",
}
CLIENT_PROGRAMS = ("run", "state", "journal")  # These programs default to the running dev cluster.
# Each flag that selects a cluster, with its environment variable.
TARGETS = {"--masters": "QUORATE_MASTERS", "--log": "QUORATE_LOG"}


def exec_program(program: str, arguments: list[str]) -> NoReturn:
    """Execute the program in place of this process, so that signals reach it directly."""
    environment = dict(os.environ)
    has_target = not environment.keys().isdisjoint(TARGETS.values()) or any(
        argument.partition("=")[0] in TARGETS for argument in _own_arguments(arguments)
    )
    if program in CLIENT_PROGRAMS and not has_target:
        from quorate.cli.target import read_dev_file

        dev = read_dev_file()
        if dev is not None:
            environment["QUORATE_MASTERS"] = ",".join(dev.masters)
            environment.setdefault("QUORATE_CREDENTIALS", dev.credentials)
    command = [sys.executable, "-P", "-m", PROGRAMS[program], *arguments]
    os.execve(sys.executable, command, environment)  # noqa: S606 - The module name is a constant.


def _own_arguments(arguments: list[str]) -> list[str]:
    """Return the arguments before the user's command, guessing which options take a value."""
    for index, word in enumerate(arguments):
        before = arguments[index - 1] if index else ""
        is_value = before.startswith("-") and "=" not in before
        if word == "--" or not (word.startswith("-") or is_value):
            return arguments[:index]
    return arguments
