"""Determine the cluster that a command connects to and the credentials that it uses."""

import json
import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

DEFAULT_MASTERS = "127.0.0.1:7000"
# Relative to the home directory. The file exists while `quorate dev` runs.
DEV_FILE = ".quorate/dev.json"


class CommandError(Exception):
    """A command failed. The message tells the operator the cause and the remedy."""


class RefusedError(CommandError):
    """A server refused a request. `reason` is the stable code of the refusal."""

    def __init__(self, text: str, reason: str) -> None:
        super().__init__(text)
        self.reason = reason


class MisuseError(CommandError):
    """The command line is not valid, regardless of the cluster's state."""


@dataclass(frozen=True, slots=True)
class Target:
    """The masters' addresses and the credentials for them."""

    masters: tuple[str, ...]
    credentials: str = ""
    is_insecure: bool = False


def find_target(masters: str, credentials: str, is_insecure: bool) -> Target:
    """Return the named cluster, or else the running dev cluster, or else the local master.

    Raises: MisuseError if there are no credentials and `is_insecure` is false.
    """
    dev = read_dev_file()
    if not masters and dev is not None:
        return Target(dev.masters, credentials or dev.credentials, is_insecure)
    addresses = tuple(part.strip() for part in (masters or DEFAULT_MASTERS).split(","))
    if not credentials and not is_insecure and dev is not None and addresses[0] in dev.masters:
        credentials = dev.credentials
    if not credentials and not is_insecure:
        raise MisuseError(
            f"no credentials for {','.join(addresses)}: pass --credentials FILE (or set "
            "QUORATE_CREDENTIALS), or pass --insecure if the masters run without authentication; "
            "`quorate dev` starts a cluster that needs neither"
        )
    return Target(addresses, credentials, is_insecure)


def dev_file() -> Path:
    return Path.home() / DEV_FILE


def read_dev_file() -> Target | None:
    """Return the running dev cluster, or None if there is none or its process has exited."""
    try:
        found = json.loads(dev_file().read_text())
        os.kill(int(found["pid"]), 0)
        return Target(tuple(found["masters"]), str(found["credentials"]))
    except (OSError, ValueError, KeyError, TypeError):
        return None


def write_dev_file(target: Target, pid: int) -> None:
    path = dev_file()
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    content = {"pid": pid, "masters": target.masters, "credentials": target.credentials}
    path.write_text(json.dumps(content) + "\n")


def remove_dev_file(pid: int) -> None:
    """Remove the dev file, unless it belongs to another process."""
    with suppress(OSError, ValueError, KeyError, TypeError):
        if json.loads(dev_file().read_text())["pid"] == pid:
            dev_file().unlink()
