"""The worker process that extracts an untrusted archive. `extract.client` starts it.

It reads one line of JSON with the archive, the target directory and the owner. It then confines
itself to creating files in that directory, and writes its result or error as JSON to stdout.
"""

import bz2
import encodings.cp437  # For file names in zip archives.
import gzip
import json
import os
import resource
import sys
import threading
from typing import Any

from agent.fetcher.disk_budget import DiskBudget, FixedBounds
from agent.fetcher.drop_privileges import confine_to, end_with_input
from agent.fetcher.extract.archive import unpack
from agent.fetcher.extract.tar import BadArchive
from agent.images.layers import unpack_layer
from agent.images.listing import find_listing

LOADED = (bz2, gzip, encodings.cp437)  # Lazy imports would fail after the chroot.
LIMITS = ((resource.RLIMIT_DATA, 1 << 30),)  # Ten times the need of the largest zip directory.
# The response must fit into one atomic pipe write, and JSON may need 12 bytes per character.
TEXT_CHARS_MAX = 300
# CAP_CHOWN, CAP_DAC_OVERRIDE and CAP_FOWNER. Layers also need CAP_FSETID for setgid directories,
# CAP_DAC_READ_SEARCH to link open files, and CAP_SYS_ADMIN for overlayfs xattrs. Seccomp blocks the
# system calls that CAP_SYS_ADMIN would allow.
OF_FILES, OF_LAYERS = (0, 1, 3), (0, 1, 2, 3, 4, 21)


def main() -> None:
    """Run the request on the first line of stdin."""
    request = json.loads(sys.stdin.readline())
    budget = DiskBudget(*request["budget"])
    capabilities = OF_LAYERS if request["kind"] == "layer" else OF_FILES
    result: dict[str, Any]
    try:
        packed = os.open(request["archive"], os.O_RDONLY | os.O_CLOEXEC)
        confine_to(request["directory"], request["owner"] or (0, 0), capabilities, LIMITS)
        threading.Thread(target=end_with_input, daemon=True).start()
        found = _unpack(packed, request, FixedBounds(request["bytes_max"], budget))
        result = {"found": found, "taken_bytes": budget.taken_bytes}
    except BadArchive as error:
        result = {"error": str(error)[:TEXT_CHARS_MAX]}
    except MemoryError:
        result = {"error": "the archive needs too much memory to unpack"}
    except OSError as error:
        text = error.strerror or str(error)
        result = {"error": text[:TEXT_CHARS_MAX], "errno": error.errno or 0}
    sys.stdout.write(json.dumps(result))


def _unpack(packed: int, request: dict[str, Any], bounds: FixedBounds) -> str:
    """Run the request. Return the index file's name for a listing, and otherwise ""."""
    if request["kind"] in ("tar", "zip"):
        owner = request["owner"] and tuple(request["owner"])
        unpack(packed, ".", bounds, owner, is_zipped=request["kind"] == "zip")
        return ""
    with open(packed, "rb") as archive:
        if request["kind"] == "listing":
            return find_listing(archive)
        unpack_layer(archive, ".", bounds)
    return ""


if __name__ == "__main__":
    main()
