"""Make arguments and output work in a locale whose encoding is not UTF-8."""

import io
import os
import sys


def tolerate_locale() -> None:
    """Treat an ASCII locale as UTF-8, and escape output that another locale cannot encode."""
    if sys.getfilesystemencoding() == "ascii":
        # The encoding of arguments and paths can be chosen only when the interpreter starts.
        command = [sys.executable, "-X", "utf8", *sys.orig_argv[1:]]
        os.execv(sys.executable, command)  # noqa: S606 - The program is this interpreter.
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.encoding != "utf-8":
        sys.stdout.reconfigure(errors="backslashreplace")
