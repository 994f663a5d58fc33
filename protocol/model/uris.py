"""Redact credentials from URIs before they are logged or displayed."""

import re

# Matches a user and password before the host, and a query or fragment, which may hold a signature.
# The scheme is not matched, because that would take quadratic time and this also runs in the
# master.
_URI = re.compile(r"""(://)(?:[^\s/?#]*@)?([^\s?#'"]*)([?#](?:[^\s'"]*[^\s'":,.])?)?""")
# Matches credentials in a URI without a scheme, but not an image's `name:tag@sha256:`.
_LOGIN = re.compile(r"(?<![^\s'\"])[^\s/@:'\"]+:[^\s/@'\"]+@(?!sha256:)")
TAR_ENDINGS = (
    *(".tar", ".tar.gz", ".tgz", ".tar.bz2", ".tbz2", ".tbz"),
    *(".tar.xz", ".txz", ".tar.zst", ".tzst"),
)


def redact_secrets(text: str) -> str:
    """Return the text with credentials, queries and fragments removed from its URIs."""
    shown = _URI.sub(lambda found: f"{found[1]}{found[2]}{'?…' if found[3] else ''}", text)
    return _LOGIN.sub("", shown)
