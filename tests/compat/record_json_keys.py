"""Records the JSON keys that the installed release's commands and gateways return."""

import re
import sys
import tempfile
import time
from pathlib import Path

from .deployment import exclusive_deployment
from .json_session import SUBJECTS, JsonSession
from .surface.json_keys import common_keys
from .surface.manifest import write_manifest

SETTLE_S = 20  # Keys that appear only while the workloads start cannot be checked reliably.
# The offers and the latest events of a moment depend on timing. The schemas fix the events' fields.
TRANSIENT = re.compile(r"\b(fields|offers\[\]|offered)\.")


def read_keys():
    with tempfile.TemporaryDirectory() as name, exclusive_deployment(Path(name)) as deployment:
        session = JsonSession(deployment)
        time.sleep(SETTLE_S)
        for subject in SUBJECTS * 2:  # An analysis answers only the second request.
            session.read(subject)
    for subject, keys in session.keys.items():
        if not keys:
            print(f"{subject} has no keys: {session.errors.get(subject, '')}", file=sys.stderr)
    return {
        subject: {each for each in keys if not TRANSIENT.search(each)}
        for subject, keys in session.keys.items()
    }


if __name__ == "__main__":
    write_manifest(Path(sys.argv[1], "surface/json.txt"), common_keys([read_keys(), read_keys()]))
