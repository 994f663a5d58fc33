"""Locate the directory in which commands keep the files that they build."""

import os
from pathlib import Path


def user_cache_directory() -> Path:
    """Return `$XDG_CACHE_HOME/quorate`, or `~/.cache/quorate`. It may not exist yet."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "quorate"
