"""Unpacker: the program that unpacks what strangers packed; unpacking.py runs it.

An order comes first: which archive, where to, for whom. Then it keeps nothing but that place, and
no rights but to make files there. It answers with a line of JSON: what it found, or what is wrong.
"""

import bz2
import encodings.cp437  # of names in zip files
import gzip
import json
import os
import resource
import sys
import threading
from typing import Any

from agent.fetcher.disk_budget import Allowance, FixedBounds
from agent.fetcher.drop_privileges import confine_to, end_with_input
from agent.fetcher.extract.archive import unpack
from agent.fetcher.extract.tar import BadArchive
from agent.images.layers import unpack_layer
from agent.images.listing import find_listing

LOADED = (bz2, gzip, encodings.cp437)  # which others load when it is too late
LIMITS = ((resource.RLIMIT_DATA, 1 << 30),)  # ten times what the longest zip file takes
TEXT_CHARS_MAX = 300  # an answer is written at once, and some take twelve bytes
# CHOWN, DAC_OVERRIDE, FOWNER. Layers keep set-group bits of directories (FSETID), have links to
# what is open (DAC_READ_SEARCH), and marks for overlayfs (SYS_ADMIN, whose calls are filtered).
OF_FILES, OF_LAYERS = (0, 1, 3), (0, 1, 2, 3, 4, 21)


def main() -> None:
    """Do what the first line of the input says."""
    order = json.loads(sys.stdin.readline())
    allowance = Allowance(*order["allowance"])
    capabilities = OF_LAYERS if order["kind"] == "layer" else OF_FILES
    answer: dict[str, Any]
    try:
        packed = os.open(order["archive"], os.O_RDONLY | os.O_CLOEXEC)
        confine_to(order["directory"], order["owner"] or (0, 0), capabilities, LIMITS)
        threading.Thread(target=end_with_input, daemon=True).start()
        found = _unpack(packed, order, FixedBounds(order["bytes_max"], allowance))
        answer = {"found": found, "taken_bytes": allowance.taken_bytes}
    except BadArchive as error:
        answer = {"fault": str(error)[:TEXT_CHARS_MAX]}
    except MemoryError:
        answer = {"fault": "it takes too much memory to unpack"}
    except OSError as error:
        text = error.strerror or str(error)
        answer = {"fault": text[:TEXT_CHARS_MAX], "errno": error.errno or 0}
    sys.stdout.write(json.dumps(answer))


def _unpack(packed: int, order: dict[str, Any], bounds: FixedBounds) -> str:
    """Return which listing of images was found, if that was asked for."""
    if order["kind"] in ("tar", "zip"):
        owner = order["owner"] and tuple(order["owner"])
        unpack(packed, ".", bounds, owner, is_zipped=order["kind"] == "zip")
        return ""
    with open(packed, "rb") as archive:
        if order["kind"] == "listing":
            return find_listing(archive)
        unpack_layer(archive, ".", bounds)
    return ""


if __name__ == "__main__":
    main()
