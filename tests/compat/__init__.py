"""Checks that programs and data of earlier releases work with the current code.

Each directory of `releases/` holds the public surface of one release and data that it wrote. Those
files are recordings: when a check fails, keep the old name as an alias instead of editing them.

To add a release, create its directory with a `roots.toml`. Then run these commands in `tests/` with
the interpreter of an installation of that release:

    python -m compat.record_surface compat/releases/VERSION
    python -m compat.record_data compat/releases/VERSION
    python -m compat.record_digests compat/releases/VERSION
    python -m compat.record_schedulers compat/releases/VERSION
    python -m compat.record_json_keys compat/releases/VERSION

Then set `LAST_RELEASE` in `protocol/support/version.py`.

The modules of this package import each other relatively, so that this imports the release's
packages and not those of the working tree.
"""

from pathlib import Path

RELEASES = sorted(path.parent for path in Path(__file__).parent.glob("releases/*/roots.toml"))


def releases_with(name):
    """Return the directories of the releases whose recording includes this file."""
    return [each for each in RELEASES if (each / name).exists()]
