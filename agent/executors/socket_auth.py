"""Doors: the socket of each executor, in its sandbox, and the token that opens it."""

import hashlib
import hmac
import os
import secrets
import socket

from agent.fetcher.extract.archive import Owner
from agent.paths import Paths

SOCKET = "executor.sock"
KEY_BYTES = 32
WAITING_MAX = 8  # callers that the kernel keeps while others are heard


def make_key(paths: Paths) -> bytes:
    """Return this agent's secret, made at its first start. Raises: OSError."""
    try:
        with open(paths.executors_key, "rb") as file:
            key = file.read()
    except FileNotFoundError:
        key = b""
    if len(key) != KEY_BYTES:
        key = secrets.token_bytes(KEY_BYTES)
        path = f"{paths.executors_key}.tmp"
        handle = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        with open(handle, "wb") as file:
            file.write(key)
        os.rename(path, paths.executors_key)
    return key


def token_of(key: bytes, launch: int) -> str:
    """Return what only the executor of this launch knows; the same after a restart."""
    return hmac.new(key, str(launch).encode(), hashlib.sha256).hexdigest()


def listen(sandbox: str, owner: Owner) -> socket.socket:
    """Return the socket on which an executor is heard, anew if there was one.

    Named through its directory's descriptor, for paths of any length. Raises: OSError.
    """
    directory = os.open(sandbox, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        if SOCKET in os.listdir(f"/proc/self/fd/{directory}"):
            os.unlink(SOCKET, dir_fd=directory)
        listener.bind(f"/proc/self/fd/{directory}/{SOCKET}")
        if owner is not None:  # to connect takes the right to write, which is its owner's alone
            os.chown(SOCKET, *owner, dir_fd=directory, follow_symlinks=False)
        listener.listen(WAITING_MAX)
    except BaseException:
        listener.close()
        raise
    finally:
        os.close(directory)
    return listener
