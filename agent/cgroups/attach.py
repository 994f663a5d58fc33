"""Moves the calling process into a cgroup v2 directory, and out of it again with cleanup."""

import errno
import os
import time

JOIN_TRIES_MAX = 5
LEAVE_TRIES_MAX, LEAVE_PAUSE_S = 20, 0.05


def join_group(directory: str) -> str:
    """Move this process, and so its future children, into a cgroup. Return an error or "".

    An empty `directory` does nothing.
    """
    error_text = ""
    for _ in range(JOIN_TRIES_MAX if directory else 0):
        mask = os.umask(0o022)  # Unprivileged users may read the cgroup.
        try:
            os.makedirs(directory, 0o755, exist_ok=True)
            _write_own_pid(directory)
        except OSError as error:
            error_text = error.strerror or str(error)
            if error.errno not in (errno.ENOENT, errno.ENODEV):
                # ENOENT and ENODEV are retried: another agent removed the cgroup as an orphan.
                return error_text
        else:
            return ""
        finally:
            os.umask(mask)
    return error_text


def leave_group(directory: str) -> None:
    """Leave a cgroup as its last member, and remove it and its parent if that is empty."""
    if not directory:
        return
    ours = os.path.dirname(directory)
    for _ in range(LEAVE_TRIES_MAX):  # Other members may still be exiting.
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
