"""Terminals that a runtime opens inside of a container and sends out by a socket."""

import os
import socket

RECEIVE_TIMEOUT_S = 30.0  # it was sent before the runtime ended
NAME_BYTES_MAX = 4096


class TerminalSocket:
    """Waits for one terminal; named through a descriptor, for directories of any length."""

    def __init__(self, directory: str) -> None:
        """Listen in a directory that is ours."""
        self._directory_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        self._name = f"terminal-{os.getpid()}"
        self.path = f"/proc/{os.getpid()}/fd/{self._directory_fd}/{self._name}"
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._listener.settimeout(RECEIVE_TIMEOUT_S)
        self._listener.bind(self.path)
        self._listener.listen(1)

    def receive(self) -> int:
        """Return the terminal, and wait no more. Raises: OSError."""
        try:
            sock, _ = self._listener.accept()
            with sock:
                return socket.recv_fds(sock, NAME_BYTES_MAX, 1)[1][0]
        finally:
            self.close()

    def close(self) -> None:
        """Leave nothing in the directory."""
        self._listener.close()
        os.unlink(self._name, dir_fd=self._directory_fd)
        os.close(self._directory_fd)
