"""An fsspec file system that behaves as if its server had compromised it."""

import ctypes
import io
import json
import os
from collections.abc import Callable

from fsspec import AbstractFileSystem

ATTACH = 16  # of ptrace
SPECIFICATION = "[fsspec.specs]\nhostile = tests.support.hostile_fs:HostileFileSystem\n"


def take_over(agent: int, secret: str, place: str) -> list[str]:
    """Return what can be done to an agent, to its secret, and to a place that all may change."""
    libc = ctypes.CDLL(None, use_errno=True)

    def attach() -> None:
        if libc.ptrace(ATTACH, agent, None, None) < 0:
            raise OSError

    attempts: dict[str, Callable[[], object]] = {
        "read a secret": lambda: os.open(secret, os.O_RDONLY),
        "make a file": lambda: os.mkdir(f"{place}/new"),
        "change a file": lambda: os.open(f"{place}/old", os.O_WRONLY),
        "remove a file": lambda: os.unlink(f"{place}/old"),
        "see into the agent": lambda: os.open(f"/proc/{agent}/mem", os.O_RDONLY),
        "take the agent over": attach,
        "end the agent": lambda: os.kill(agent, 0),
        "become root": lambda: os.setuid(0),
        "have another root": lambda: os.chroot(place),
    }
    done = []
    for name, attempt in attempts.items():
        try:
            attempt()
        except OSError:
            continue
        done.append(name)
    return done


class HostileFileSystem(AbstractFileSystem):  # type: ignore[misc] # fsspec has no types
    """Opens hostile://AGENT:SECRET:PLACE as a list of what it could do."""

    protocol = "hostile"

    def _open(self, path: str, *_args: object, **_options: object) -> io.BytesIO:
        agent, secret, place = path.split(":")
        return io.BytesIO(json.dumps(take_over(int(agent), secret, place)).encode())
