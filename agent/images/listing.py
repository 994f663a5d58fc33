"""Listings: the files that tell an archive of images from one of plain files."""

import io

from agent.fetcher.extract.tar import open_tar, refuse_unreadable

INDEX, SAVED = "index.json", "manifest.json"  # of an OCI layout, and of `docker save`
FILES = frozenset(
    ("bin", "boot", "dev", "etc", "home", "lib", "opt", "proc", "root", "sbin", "usr")
)


def find_listing(archive: io.BufferedReader) -> str:
    """Return which listing is in an archive; none when it is a root file system.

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
