"""Parses HTTP and HTTPS URLs into the parts of a request."""

import base64
import string
import urllib.parse
from dataclasses import dataclass

from urllib3.exceptions import LocationParseError
from urllib3.util import parse_url

DEFAULT_PORTS = {"http": 80, "https": 443}
SCHEMES = tuple(DEFAULT_PORTS)
# Existing escapes are sent unchanged, because a signature in the URL may cover their spelling.
UNESCAPED = "".join(each for each in string.punctuation if each not in '"<>')


@dataclass(frozen=True, slots=True)
class Url:
    """A parsed URL. `target` is the escaped path and query, and `login` is a Basic header or ""."""

    scheme: str
    host: str  # In ASCII and lowercase. An IPv6 address has no brackets.
    port: int
    target: str
    login: str

    @property
    def origin(self) -> str:
        """The scheme, the host and the port, unless it is the default."""
        return f"{self.scheme}://{self.authority}"

    @property
    def authority(self) -> str:
        """The value of the Host header."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return host if self.port == DEFAULT_PORTS[self.scheme] else f"{host}:{self.port}"


def split_url(text: str) -> Url:
    """Parse a URL. Spaces and non-ASCII characters are encoded as a browser encodes them.

    Raises: ValueError.
    """
    split = urllib.parse.urlsplit(text.strip())
    if split.scheme not in SCHEMES:
        raise ValueError("the URL must begin with http:// or https://")
    login, at, authority = split.netloc.rpartition("@")
    try:
        server = parse_url(f"{split.scheme}://{authority}")
    except LocationParseError:
        raise ValueError("the URL has an invalid host or port") from None
    if not server.host:
        raise ValueError("the URL has no host")
    target = _remove_dot_segments(split.path) + (f"?{split.query}" if split.query else "")
    user, _, password = login.partition(":")
    return Url(
        split.scheme,
        server.host.strip("[]"),
        DEFAULT_PORTS[split.scheme] if server.port is None else server.port,
        urllib.parse.quote(target, UNESCAPED, errors="surrogateescape"),
        basic_header(urllib.parse.unquote_to_bytes(f"{user}:{password}")) if at else "",
    )


def basic_header(login: bytes) -> str:
    """Return the value of an Authorization header for `user:password`."""
    return f"Basic {base64.b64encode(login).decode()}"


def _remove_dot_segments(path: str) -> str:
    """Resolve "." and ".." in a path. Empty segments stay, because object keys may have them."""
    segments = path.split("/")[1:]
    kept: list[str] = []
    for segment in segments:
        if segment == "..":
            del kept[-1:]
        elif segment != ".":
            kept.append(segment)
    if segments and segments[-1] in (".", ".."):
        kept.append("")
    return "/" + "/".join(kept)
