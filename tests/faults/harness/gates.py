"""Tasks that exit when the test releases them, whichever daemons run at that time."""

import errno
import os
from pathlib import Path

from tests.support.clusters import wait_for


class Gates:
    """Named pipes in the sandboxes of a cluster: tasks read a line from one before they exit."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def script(self, number: int, exit_code: int) -> str:
        """Return the script of a task that waits for its gate and exits then."""
        return f"mkfifo gate-{number}; read word < gate-{number}; exit {exit_code}"

    def open(self, number: int) -> None:
        """Wait until a task reads from this gate, and let that task exit."""

        def release() -> bool:
            gates = self._directory.glob(f"a*/sandboxes/*/*/gate-{number}")
            newest = max(gates, key=lambda path: path.stat().st_mtime_ns, default=None)
            return newest is not None and _write_line(newest)

        wait_for(release, f"gate {number}")


def _write_line(gate: Path) -> bool:
    """Write to a pipe if it has a reader. The pipe of an earlier task has none."""
    try:
        descriptor = os.open(gate, os.O_WRONLY | os.O_NONBLOCK)
    except OSError as error:
        if error.errno != errno.ENXIO:
            raise
        return False
    with os.fdopen(descriptor, "w") as pipe:
        pipe.write("go\n")
    return True
