"""Entering a group of version 2, and leaving it so that nothing remains of it."""

import errno
import os
import time

JOIN_TRIES_MAX = 5
LEAVE_TRIES_MAX, LEAVE_PAUSE_S = 20, 0.05


def join_group(directory: str) -> str:
    """Enter a group, as all that is forked from now on does; return why that cannot be.

    An empty name is no group, and no trouble either.
    """
    fault = ""
    for _ in range(JOIN_TRIES_MAX if directory else 0):
        mask = os.umask(0o022)  # whoever has no rights here may still look
        try:
            os.makedirs(directory, 0o755, exist_ok=True)
            _write_own_pid(directory)
        except OSError as error:
            fault = error.strerror or str(error)
            if error.errno not in (errno.ENOENT, errno.ENODEV):
                return fault  # else another agent has just taken it for a leftover
        else:
            return ""
        finally:
            os.umask(mask)
    return fault


def leave_group(directory: str) -> None:
    """Remove a group in which we are the last, and the one above if nobody needs that."""
    if not directory:
        return
    ours = os.path.dirname(directory)
    for _ in range(LEAVE_TRIES_MAX):  # who was with us may still be on the way out
        try:
            _write_own_pid(os.path.dirname(ours))
            os.rmdir(directory)
            os.rmdir(ours)
        except FileNotFoundError:
            return
        except OSError:
            if not os.path.exists(directory):
                return
            time.sleep(LEAVE_PAUSE_S)
        else:
            return


def _write_own_pid(directory: str) -> None:
    handle = os.open(f"{directory}/cgroup.procs", os.O_WRONLY | os.O_CLOEXEC)
    try:
        os.write(handle, b"0")
    finally:
        os.close(handle)
