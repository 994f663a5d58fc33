"""The entry point of the `quorate` command and its error handling.

To add a top-level command, add one line to `COMMANDS` in `registry.py`.
"""

import atexit
import gc
import os
import sys
from typing import TypeGuard

from quorate.cli.encoding import tolerate_locale

# Start-up allocates many objects that all stay alive. Collecting less often than the default of 700
# allocations, and not at exit, saves a fifth of a short command's time.
GC_THRESHOLD = 100_000


def _names_file(error: Exception) -> TypeGuard[OSError]:
    return isinstance(error, OSError) and error.filename is not None


def open_closed_streams() -> None:
    """Open /dev/null for each closed standard stream, so that no socket takes its descriptor."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            # The kernel assigns the lowest free descriptor, which is the closed stream's.
            nothing = os.open(os.devnull, os.O_RDWR)
            # The daemon that `exec_daemon` starts needs it too.
            os.set_inheritable(nothing, True)
            setattr(sys, name, open(nothing, mode, closefd=False))  # noqa: SIM115 - It stays open.


def main() -> None:
    """Run the command line. An error prints one line and exits with 1, or with 2 for misuse."""
    open_closed_streams()
    tolerate_locale()
    gc.set_threshold(GC_THRESHOLD)
    atexit.register(gc.freeze)  # The interpreter's final collection would only delay the exit.
    try:
        from quorate.cli.root import app

        app(prog_name="quorate")
    except KeyboardInterrupt:
        raise SystemExit(130) from None
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        raise SystemExit(1) from None
    except Exception as error:
        from protocol.errors import QuorateError
        from quorate.cli.target import CommandError, MisuseError

        if not isinstance(error, (QuorateError, CommandError, OSError)):
            raise
        text = f"{error.filename}: {error.strerror}" if _names_file(error) else error
        sys.stderr.write(f"quorate: {text}\n")
        raise SystemExit(2 if isinstance(error, MisuseError) else 1) from None
