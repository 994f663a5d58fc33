"""Detects whether a tar archive holds images or a plain root file system."""

import io

from agent.fetcher.extract.tar import open_tar, refuse_unreadable

# The index files of an OCI layout and of `docker save`.
INDEX, SAVED = "index.json", "manifest.json"
FILES = frozenset(
    ("bin", "boot", "dev", "etc", "home", "lib", "opt", "proc", "root", "sbin", "usr")
)


def find_listing(archive: io.BufferedReader) -> str:
    """Return the name of the archive's image index, or "" for a plain root file system.

    Raises: BadArchive.
    """
    found = ""
    with refuse_unreadable(), open_tar(archive) as tar:
        for member in tar:
            name = member.name.removeprefix("./")
            if name == INDEX:
                return INDEX
            if name == SAVED:
                found = SAVED
            if not found and name.partition("/")[0] in FILES:
                return ""
    return found
