"""The program's version, which changes with every commit.

`0.2.0.post20260131120000+g1a2b3c4d` names the last release, the commit's time in UTC and its hash.
Unlike tags and commit counts, these are also known in a shallow clone and in an archive.

The build runs this file on its own, so it imports only the standard library.
"""

import functools
import hashlib
import subprocess
import time
from importlib import metadata
from pathlib import Path

LAST_RELEASE = "0.2.0"
ROOT = Path(__file__).absolute().parents[2]
PACKAGES = ("agent", "master", "observability", "protocol", "quorate", "rlog", "schedulers")
ARCHIVED_COMMIT = "$Format:%ct %H$"  # `git archive` fills this in; see .gitattributes.
GIT_TIMEOUT_S = 10


@functools.cache
def program_version() -> str:
    """Return the version at the first call, so that a daemon keeps it when its files are replaced.

    An editable installation asks its clone, because its metadata does not follow `git pull`.
    """
    return _describe_commit(_read_clone()) or metadata.version("quorate")


def source_version() -> str:
    """Return the version of a build. A copy that names no commit is identified by its content."""
    return _describe_commit(_read_clone() or ARCHIVED_COMMIT) or _describe_content()


def _read_clone() -> str:
    """Return the time and the hash of the commit that is checked out, or ""."""
    if not (ROOT / ".git").exists():
        return ""
    command = ["git", f"--git-dir={ROOT / '.git'}", "log", "-1", "--no-show-signature"]
    try:
        return subprocess.check_output(
            [*command, "--format=%ct %H"],
            stdin=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            text=True,
            timeout=GIT_TIMEOUT_S,
        )
    except (OSError, subprocess.SubprocessError):
        return ""


def _describe_commit(text: str) -> str:
    seconds, _, commit = text.partition(" ")
    if not seconds.isdecimal():
        return ""
    committed = time.strftime("%Y%m%d%H%M%S", time.gmtime(int(seconds)))
    return f"{LAST_RELEASE}.post{committed}+g{commit[:8]}"


def _describe_content() -> str:
    digest = hashlib.sha256()
    for path in sorted(each for name in PACKAGES for each in (ROOT / name).rglob("*")):
        if path.is_file() and "__pycache__" not in path.parts:
            digest.update(f"{path.relative_to(ROOT)}\0".encode() + path.read_bytes())
    return f"{LAST_RELEASE}+source{digest.hexdigest()[:8]}"
