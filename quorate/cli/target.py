"""Determine the cluster that a command connects to and the credentials that it uses."""

import json
import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from protocol import contexts
from protocol.parsing.addresses import parse_address, split_addresses
from protocol.parsing.text_files import FileError, read_json
from protocol.support.private_files import open_private

DEFAULT_MASTERS = "127.0.0.1:7000"
# Relative to the home directory. The file exists while `quorate dev` runs.
DEV_FILE = ".quorate/dev.json"
DEV_FILE_REMEDY = "delete this file, which `quorate dev` writes, and restart any dev cluster"


class CommandError(Exception):
    """A command failed. The message tells the operator the cause and the remedy."""


class RefusedError(CommandError):
    """A server refused a request. `reason` is the stable code of the refusal."""

    def __init__(self, text: str, reason: str) -> None:
        super().__init__(text)
        self.reason = reason


class UnknownNameError(CommandError):
    """The masters know no object with the name that the user gave."""


class MisuseError(CommandError):
    """The command line is not valid, regardless of the cluster's state."""


@dataclass(frozen=True, slots=True)
class Target:
    """The masters' addresses and the credentials for them."""

    masters: tuple[str, ...]
    credentials: str = ""
    is_insecure: bool = False

    @property
    def role(self) -> str:
        """The default role of the stored context that is in use, or "". Raises: ContextError."""
        return contexts.default_role(self.credentials)


def find_target(masters: str, credentials: str, is_insecure: bool) -> Target:
    """Return the named cluster, the running dev cluster, the stored context or the local master.

    Raises: MisuseError for an invalid address, or if there are no credentials and `is_insecure`
    is false; CommandError or ContextError if the dev file or a context is needed and malformed.
    """
    is_named = bool(masters and (credentials or is_insecure))
    dev = None if is_named or contexts.is_selected() else read_dev_file()
    if not masters and dev is not None:
        return Target(dev.masters, credentials or dev.credentials, is_insecure)
    if not masters and not is_insecure and (context := contexts.find_context()):
        return Target(context.masters, credentials or context.credentials)
    addresses = parse_masters(masters or DEFAULT_MASTERS)
    if not credentials and not is_insecure and dev is not None and addresses[0] in dev.masters:
        credentials = dev.credentials
    if not credentials and not is_insecure and (context := contexts.find_context(addresses)):
        credentials = context.credentials
    if not credentials and not is_insecure:
        raise MisuseError(
            f"no credentials for {','.join(addresses)}: pass --credentials FILE (or set "
            "QUORATE_CREDENTIALS), or store them with `quorate login`, or pass --insecure if the "
            "masters run without authentication; `quorate dev` starts a cluster that needs neither"
        )
    return Target(addresses, credentials, is_insecure)


def parse_masters(masters: str) -> tuple[str, ...]:
    """Return the addresses in the value of --masters. Raises: MisuseError."""
    addresses = split_addresses(masters) or (masters,)
    try:
        for address in addresses:
            parse_address(address)
    except ValueError as error:
        raise MisuseError(f"--masters: {error}") from None
    return addresses


def dev_file() -> Path:
    return Path.home() / DEV_FILE


def read_dev_file() -> Target | None:
    """Return the running dev cluster, or None if there is none or its process has exited.

    Raises: CommandError if the file is malformed, so that a command does not reach another cluster.
    """
    path = str(dev_file())
    if not os.path.exists(path):
        return None
    try:
        found = read_json(path)
    except FileError as error:
        raise CommandError(f"{error}; {DEV_FILE_REMEDY}") from None
    match found:
        case {"pid": int(pid), "masters": [_, *_] as masters, "credentials": str(credentials)} if (
            0 < pid < 2** 31 and all(isinstance(each, str) for each in masters)
        ):
            with suppress(OSError):
                os.kill(pid, 0)
                return Target(tuple(masters), credentials)
            return None
    raise CommandError(f"{path}: expected a valid pid, masters and credentials; {DEV_FILE_REMEDY}")


def write_dev_file(target: Target, pid: int) -> None:
    """Replace the dev file atomically, because other commands may read it at any time."""
    path = dev_file()
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    content = {"pid": pid, "masters": target.masters, "credentials": target.credentials}
    partial = path.with_suffix(f".{pid}.tmp")
    with open(partial, "w", encoding="utf-8", opener=open_private) as file:
        file.write(json.dumps(content) + "\n")
    partial.replace(path)


def remove_dev_file(pid: int) -> None:
    """Remove the dev file, unless it belongs to another process."""
    with suppress(OSError, ValueError, KeyError, TypeError):
        if read_json(str(dev_file()))["pid"] == pid:
            dev_file().unlink()
