"""Start the programs that also run without `quorate`: the daemons and the cluster clients."""

import os
import pkgutil
import sys
from itertools import pairwise
from typing import Any, NoReturn

import typer
from typer.core import TyperGroup

from protocol import contexts
from protocol.parsing.addresses import split_addresses
from quorate.cli.target import read_dev_file
from quorate.cli.user_command import count_own_arguments

DAEMONS = ("agent", "master", "rlog")  # Each is also the name of its package.
# These programs default to the running dev cluster or the stored context.
DEV_CLIENTS = ("journal", "run", "state")
# Each flag that selects a cluster, with its environment variable.
TARGETS = {"--masters": "QUORATE_MASTERS", "--log": "QUORATE_LOG"}
HELP_FLAGS = ("-h", "--help")


def starts_daemon(name: str, arguments: list[str]) -> bool:
    """Return whether `quorate NAME ARGUMENTS` names a daemon, and neither a verb nor its help."""
    if name not in DAEMONS:
        return False
    return not arguments or (arguments[0].startswith("-") and arguments[0] not in HELP_FLAGS)


def exec_daemon(name: str, arguments: list[str]) -> NoReturn:
    """Execute the daemon in place of this process, so that signals reach it directly."""
    command = [
        sys.executable,
        "-P",
        *(["-Xutf8"] if sys.flags.utf8_mode else []),
        "-m",
        name,
        *arguments,
    ]
    os.execve(sys.executable, command, os.environ)  # noqa: S606 - One of DAEMONS.


class DaemonGroup(TyperGroup):
    """The verbs of a daemon's noun. Its help and completion also show the daemon's flags."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if args and args[0].startswith("-"):
            self._add_daemon_flags()
        return super().parse_args(ctx, args)

    def shell_complete(self, ctx: Any, incomplete: str) -> Any:
        if incomplete.startswith("-"):
            self._add_daemon_flags()
        elif ctx.params:  # No verb can follow a flag of the daemon.
            return []
        return super().shell_complete(ctx, incomplete)

    def _add_daemon_flags(self) -> None:
        self.params = typer.main.get_command(pkgutil.resolve_name(f"{self.name}.main:app")).params


def default_to_dev_cluster(command: Any, arguments: list[str]) -> None:
    """Point the environment at the running dev cluster, or else at the stored context.

    If the user has named the masters, only their context's credentials are added.
    """
    if isinstance(command, TyperGroup):
        own = arguments[: arguments.index("--")] if "--" in arguments else arguments
    else:  # The remaining arguments are the user's command.
        own = arguments[: count_own_arguments(command, arguments, operands=0)]
    has_target = not os.environ.keys().isdisjoint(TARGETS.values()) or any(
        argument.partition("=")[0] in TARGETS for argument in own
    )
    if not has_target and not contexts.is_selected() and (dev := read_dev_file()):
        os.environ["QUORATE_MASTERS"] = ",".join(dev.masters)
        os.environ.setdefault("QUORATE_CREDENTIALS", dev.credentials)
    elif {"--insecure", *HELP_FLAGS}.isdisjoint(own) and not _find_value("--log", own):
        _default_to_context(own)


def _default_to_context(arguments: list[str]) -> None:
    masters = _find_value("--masters", arguments)
    if masters and _find_value("--credentials", arguments):
        return
    if context := contexts.find_context(split_addresses(masters)):
        os.environ["QUORATE_MASTERS"] = masters or ",".join(context.masters)
        credentials = os.environ.get("QUORATE_CREDENTIALS") or context.credentials
        os.environ["QUORATE_CREDENTIALS"] = credentials


def _find_value(flag: str, arguments: list[str]) -> str:
    """Return the last value of a flag, or else that of its environment variable."""
    value = os.environ.get(f"QUORATE_{flag.removeprefix('--').upper()}", "")
    for argument, following in pairwise([*arguments, ""]):
        if argument == flag:
            value = following
        elif argument.startswith(f"{flag}="):
            value = argument.partition("=")[2]
    return value
