"""The request that the agent sends to an exec helper, and the descriptors that they exchange."""

import struct
from typing import NamedTuple

REQUEST_BYTES_MAX = 128 << 10
STREAMS = struct.Struct("3i")  # stdin, stdout and stderr, sent with a request without a terminal
TERMINAL = struct.Struct("i")  # the pty master, sent back to the agent


class ExecRequest(NamedTuple):
    """A command to run in a container, with either a pseudo-terminal or three pipes."""

    argv: list[str]
    environment: dict[str, str]
    has_terminal: bool = False
    rows: int = 0
    columns: int = 0
