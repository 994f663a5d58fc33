"""Tasks that exit when the test releases them, whichever daemons run at that time."""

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
        """Let the newest task with this gate go, once it waits; it must have begun."""

        def look() -> list[Path]:
            return list(self._directory.glob(f"a*/sandboxes/*/*/gate-{number}"))

        newest = max(wait_for(look, f"gate {number}"), key=lambda path: path.stat().st_mtime_ns)
        with newest.open("w") as gate:
            gate.write("go\n")
