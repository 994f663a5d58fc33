"""Reader: the program that writes what fsspec opens to its output; library.py runs it.

A line of JSON with the size comes first. What went wrong is the last line of its errors. When it
begins to read, it has no rights but to do that: see confinement.py.
"""

import codecs
import json
import resource
import shutil
import sys
import threading
from typing import Any

from agent.fetcher.drop_privileges import confine, end_with_input

CHUNK_BYTES = 1 << 20
LIMITS = (
    (resource.RLIMIT_FSIZE, 1 << 20),  # of its errors: there is no other file that it may write
    (resource.RLIMIT_DATA, 2 << 30),  # some libraries read a file whole
    (resource.RLIMIT_NPROC, 1024),
)


def main() -> None:
    """Read what the first line of the input names: arguments can be seen by others."""
    value = sys.stdin.readline().rstrip("\n")
    try:
        import fsspec

        codecs.lookup("idna")  # of servers' names: Python would load it when it is too late
        # With the operator's settings, which others may not read.
        fsspec.get_filesystem_class(value.partition("://")[0])
        confine(LIMITS)
        threading.Thread(target=end_with_input, daemon=True).start()
        opened: Any = fsspec.open(value, "rb").open()
        with opened as source:
            head = json.dumps({"size": getattr(source, "size", None) or 0})
            sys.stdout.buffer.write(f"{head}\n".encode())
            shutil.copyfileobj(source, sys.stdout.buffer, CHUNK_BYTES)
            sys.stdout.buffer.flush()
    except Exception as error:  # each of its file systems has errors of its own
        text = " ".join(str(error).split()) or type(error).__name__
        sys.exit(f"\n{text}")


if __name__ == "__main__":
    main()
