"""The worker process that copies an fsspec URI to stdout. `fsspec_source` starts it.

It writes one line of JSON with the size, and then the content. On failure, the last line of stderr
is the error message. It drops its privileges before it opens the URI.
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
    (resource.RLIMIT_FSIZE, 1 << 20),  # For stderr, the only file that it can write.
    (resource.RLIMIT_DATA, 2 << 30),  # Some file systems read a whole file into memory.
    (resource.RLIMIT_NPROC, 1024),
)


def main() -> None:
    """Fetch the URI given on stdin. As an argument, it would be visible to other users."""
    value = sys.stdin.readline().rstrip("\n")
    try:
        import fsspec

        codecs.lookup("idna")  # Load the host name codec before privileges are dropped.
        # Import the file system while the operator's private configuration is still readable.
        fsspec.get_filesystem_class(value.partition("://")[0])
        confine(LIMITS)
        threading.Thread(target=end_with_input, daemon=True).start()
        opened: Any = fsspec.open(value, "rb").open()
        with opened as source:
            head = json.dumps({"size": getattr(source, "size", None) or 0})
            sys.stdout.buffer.write(f"{head}\n".encode())
            shutil.copyfileobj(source, sys.stdout.buffer, CHUNK_BYTES)
            sys.stdout.buffer.flush()
    except Exception as error:  # Each file system has its own exception types.
        text = " ".join(str(error).split()) or type(error).__name__
        sys.exit(f"\n{text}")


if __name__ == "__main__":
    main()
