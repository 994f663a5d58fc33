"""The messages between the scheduler and the plugin in Spark's driver, one JSON object a line.

The side that connects first sends a line with a token. An application may start several
SparkContexts in turn, each between `Start` and `Stop`.
"""

import asyncio
import hashlib
import hmac
from collections.abc import AsyncIterator
from contextlib import suppress

import msgspec

LINE_BYTES_MAX = 4 << 20  # A line can hold all of an application's settings.
TOKEN_TIMEOUT_S = 60.0


class Start(msgspec.Struct, frozen=True, tag="start"):
    """A SparkContext has started, and its executors need these settings."""

    app_id: str
    driver_url: str
    cores: int
    cpus: float
    heap_mib: int
    memory_mib: int
    class_path: str = ""
    library_path: str = ""
    java_options: tuple[str, ...] = ()
    environment: dict[str, str] = {}


class Target(msgspec.Struct, frozen=True, tag="target"):
    """Spark needs this many executors in total. A lower number kills none."""

    executors: int


class Registered(msgspec.Struct, frozen=True, tag="registered"):
    """An executor has connected to the driver and can run tasks."""

    executor: str


class Release(msgspec.Struct, frozen=True, tag="release"):
    """Spark no longer needs an executor."""

    executor: str


class Stop(msgspec.Struct, frozen=True, tag="stop"):
    """The SparkContext has stopped."""


class Loss(msgspec.Struct, frozen=True):
    """Tells the driver that an executor has ended."""

    executor: str
    exit_code: int
    is_caused_by_application: bool
    reason: str


Request = Start | Target | Registered | Release | Stop
decode_request = msgspec.json.Decoder[Request](Request).decode


def encode_line(message: msgspec.Struct) -> bytes:
    return msgspec.json.encode(message) + b"\n"


async def read_lines(reader: asyncio.StreamReader) -> AsyncIterator[bytes]:
    """Yield complete lines until the connection ends or fails."""
    with suppress(OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError):
        while True:
            yield await reader.readuntil()


def digest_of(token: bytes) -> str:
    return hashlib.sha256(token).hexdigest()


async def presents_token(reader: asyncio.StreamReader, digest: str) -> bool:
    """Read a connection's first line, and return whether it is the token with this digest."""
    try:
        line = await asyncio.wait_for(reader.readline(), TOKEN_TIMEOUT_S)
    except (OSError, ValueError):
        return False
    return hmac.compare_digest(digest_of(line.strip()), digest)
