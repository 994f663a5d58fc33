"""Unpacks a recorded archive."""

import tarfile


def extract(archive, directory):
    with tarfile.open(archive) as tar:
        tar.extraction_filter = getattr(tarfile, "data_filter", None)  # new in Python 3.11.4
        tar.extractall(directory)
    return directory
