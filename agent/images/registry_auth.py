"""Answers a registry's authentication challenge with a bearer token or Basic credentials."""

import re
import time
import urllib.parse
from dataclasses import dataclass, field
from functools import partial

import msgspec

from agent.fetcher.connections import HttpContext
from agent.fetcher.http import open_url
from agent.fetcher.resume import Download
from agent.fetcher.urls import basic_header, split_url
from agent.images.logins import Login
from agent.images.manifests import decode

TOKEN_BYTES_MAX = 1 << 20
LIFETIME_S = 60.0  # The default of the token specification. It also applies to Basic credentials.
LIFETIME_S_MAX = 3600.0  # A login that the operator removes stops working within this time.
CHALLENGE_CHARS_MAX = 8192
# A scheme, or a parameter with a quoted or a plain value.
CHALLENGE_PART = re.compile(r'([\w-]+)(?:\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,]*)))?')


@dataclass(frozen=True, slots=True)
class Authorization:
    """The value of an Authorization header, and its expiry on the monotonic clock."""

    header: str = field(default="", repr=False)
    expires_s: float = 0.0


class _Token(msgspec.Struct, frozen=True):
    """A token server's response. The token may be in either field."""

    token: str = ""
    access_token: str = ""
    expires_in: float | str = LIFETIME_S


def authorize(
    challenge: str, login: Login, repository: str, web: HttpContext, *, is_tls: bool
) -> Authorization:
    """Answer a WWW-Authenticate header. The header is empty if a required login is missing.

    Raises: HttpStatusError, NetworkError, ValueError, FetchCancelled.
    """
    offered, now_s = _parse_challenges(challenge), time.monotonic()
    if login.registry_token:
        return Authorization(f"Bearer {login.registry_token}", now_s + LIFETIME_S)
    if offered.get("bearer", {}).get("realm"):
        token = _request_token(offered["bearer"], login, repository, web, is_tls=is_tls)
        lifetime_s = LIFETIME_S if isinstance(token.expires_in, str) else token.expires_in
        expires_s = now_s + min(lifetime_s or LIFETIME_S, LIFETIME_S_MAX)
        return Authorization(f"Bearer {token.token or token.access_token}", expires_s)
    if "basic" in offered:
        return Authorization(basic_header(login.pair) if login.pair else "", now_s + LIFETIME_S)
    raise ValueError(f"the registry sent an unsupported challenge: {challenge[:80]!r}")


def _parse_challenges(header: str) -> dict[str, dict[str, str]]:
    """Return the parameters of each offered scheme. Names are in lowercase."""
    offered: dict[str, dict[str, str]] = {}
    parameters: dict[str, str] = {}
    for part in CHALLENGE_PART.finditer(header[:CHALLENGE_CHARS_MAX]):
        name, quoted, plain = part.groups()
        if quoted is None and plain is None:
            parameters = offered[name.lower()] = {}
        else:
            parameters[name.lower()] = plain or re.sub(r"\\(.)", r"\1", quoted or "")
    return offered


def _request_token(
    parameters: dict[str, str], login: Login, repository: str, web: HttpContext, *, is_tls: bool
) -> _Token:
    realm = parameters["realm"]
    if (login.pair or login.identity_token) and is_tls and split_url(realm).scheme != "https":
        raise ValueError(f"refusing to send the login over plain HTTP to {realm[:80]!r}")
    query = {"scope": parameters.get("scope") or f"repository:{repository}:pull"}
    if "service" in parameters:
        query["service"] = parameters["service"]
    if login.identity_token:
        query |= {"grant_type": "refresh_token", "client_id": "quorate"}
        form = urllib.parse.urlencode(query | {"refresh_token": login.identity_token}).encode()
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        request = partial(open_url, realm, web, headers, method="POST", body=form)
    else:
        url = f"{realm}{'&' if '?' in realm else '?'}{urllib.parse.urlencode(query)}"
        headers = {"Authorization": basic_header(login.pair)} if login.pair else {}
        request = partial(open_url, url, web, headers)
    with Download(request(), lambda _: request(), web, is_checked=False) as content:
        token: _Token = decode(content.read(TOKEN_BYTES_MAX), _Token, "the token")
    value = token.token or token.access_token
    if not value or not value.isascii() or not value.isprintable():
        raise ValueError("the token cannot be read: the response has no valid token")
    return token
