"""Finds the source files of the installed packages."""

import importlib.util
from pathlib import Path

PACKAGES = ("agent", "master", "observability", "protocol", "quorate", "rlog", "schedulers")
ROOT = Path(importlib.util.find_spec("protocol").origin).parent.parent


def find_files(pattern):
    return sorted(path for package in PACKAGES for path in (ROOT / package).rglob(pattern))


def module_name(path):
    return ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
