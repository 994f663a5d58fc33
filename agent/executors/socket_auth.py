"""The Unix socket in each executor's sandbox, and the token that authenticates the executor."""

import hashlib
import hmac
import os
import secrets
import socket

from agent.fetcher.extract.archive import Owner
from agent.paths import Paths

SOCKET = "executor.sock"
KEY_BYTES = 32
WAITING_MAX = 8  # The listen backlog.


def make_key(paths: Paths) -> bytes:
    """Return the agent's secret key, and create it on first use.

    Raises: OSError.
    """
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
    """Return the token of an executor. It stays the same across agent restarts."""
    return hmac.new(key, str(launch).encode(), hashlib.sha256).hexdigest()


def listen(sandbox: str, owner: Owner) -> socket.socket:
    """Create the listening socket in a sandbox, replacing any existing one.

    The socket is bound through the directory's file descriptor, so the path may have any length.

    Raises: OSError.
    """
    directory = os.open(sandbox, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        if SOCKET in os.listdir(f"/proc/self/fd/{directory}"):
            os.unlink(SOCKET, dir_fd=directory)
        listener.bind(f"/proc/self/fd/{directory}/{SOCKET}")
        if owner is not None:  # Connecting needs write permission, which only the owner has.
            os.chown(SOCKET, *owner, dir_fd=directory, follow_symlinks=False)
        listener.listen(WAITING_MAX)
    except BaseException:
        listener.close()
        raise
    finally:
        os.close(directory)
    return listener
