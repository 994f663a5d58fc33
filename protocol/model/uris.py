"""URIs: how they are shown to others than who gave them."""

import re

# Users and passwords before the host; queries and fragments, which may be signed. Schemes are not
# looked for: that takes the square of a text's length, and whoever is shown it may be a master.
_URI = re.compile(r"""(://)(?:[^\s/?#]*@)?([^\s?#'"]*)([?#](?:[^\s'"]*[^\s'":,.])?)?""")
# The same where a scheme was forgotten; images have digests there.
_LOGIN = re.compile(r"(?<![^\s'\"])[^\s/@:'\"]+:[^\s/@'\"]+@(?!sha256:)")


def conceal_secrets(text: str) -> str:
    """Return a text whose URIs no longer hold what may let others in."""
    shown = _URI.sub(lambda found: f"{found[1]}{found[2]}{'?…' if found[3] else ''}", text)
    return _LOGIN.sub("", shown)
