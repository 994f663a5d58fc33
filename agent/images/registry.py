"""A client for image registries that implement the Distribution API v2."""

import base64
import json
import os
import urllib.parse
import urllib.request
from collections.abc import Mapping
from functools import partial
from http.client import HTTPResponse
from typing import IO, Any

import msgspec

from agent.fetcher.http import HttpContext, HttpStatusError, open_url
from agent.fetcher.resume import Download
from agent.images.manifests import ACCEPTED, MANIFEST_BYTES_MAX, decode
from agent.images.references import DOCKER, Reference

DOCKER_HOST = "registry-1.docker.io"
DOCKER_LOGIN = "https://index.docker.io/v1/"  # The key that `docker login` uses for Docker Hub.
UNAUTHORIZED, NOT_FOUND = 401, 404
TOKEN_BYTES_MAX = 1 << 20


class Token(msgspec.Struct, frozen=True):
    """A token server's response. The token may be in either field."""

    token: str = ""
    access_token: str = ""


class Registry:
    """Reads one repository, and authenticates when the registry sends a challenge."""

    def __init__(
        self, reference: Reference, web: HttpContext, logins: str, plain: tuple[str, ...]
    ) -> None:
        """`logins` is a `docker login` config file. Hosts in `plain` are accessed over HTTP."""
        self.location = reference.location
        self._reference = reference
        self._web = web
        self._logins = logins
        host = reference.host
        is_plain = host in plain or host.partition(":")[0] in ("localhost", "127.0.0.1")
        address = DOCKER_HOST if host == DOCKER else host
        self._base = f"{'http' if is_plain else 'https'}://{address}/v2/{reference.repository}"
        self._authorization = ""

    def read_manifest(self, name: str) -> bytes:
        """Return the manifest of a tag or digest.

        Raises: ValueError, OSError.
        """
        try:
            response = self._open(f"{self._base}/manifests/{name}", {"Accept": ", ".join(ACCEPTED)})
        except HttpStatusError as error:
            if error.status in (UNAUTHORIZED, NOT_FOUND):
                text = f"{self._reference.host} has no such image, or denies access ({error})"
                raise ValueError(text) from None
            raise
        with response:
            return response.read(MANIFEST_BYTES_MAX)

    def open_blob(self, digest: str) -> IO[bytes]:
        """Open a blob for reading.

        Raises: ValueError, OSError.
        """
        reopen = partial(self._open, f"{self._base}/blobs/{digest}")
        return Download(reopen({}), reopen, is_checked=True)

    def _open(self, url: str, headers: Mapping[str, str]) -> HTTPResponse:
        try:
            return open_url(url, self._web, {**headers, **self._authorize()})
        except HttpStatusError as error:
            challenge = error.headers.get("WWW-Authenticate", "")
            if error.status != UNAUTHORIZED or not challenge:
                raise
            self._authorization = self._authenticate(challenge)
            return open_url(url, self._web, {**headers, **self._authorize()})

    def _authorize(self) -> dict[str, str]:
        return {"Authorization": self._authorization} if self._authorization else {}

    def _authenticate(self, challenge: str) -> str:
        """Return the Authorization header for a challenge: a bearer token or Basic credentials."""
        login = find_login(self._logins, self._reference.host)
        kind, _, rest = challenge.partition(" ")
        if kind.lower() == "basic":
            if not login:
                raise ValueError(f"{self._reference.host} requires a login (see image_logins)")
            return f"Basic {login}"
        parts = urllib.request.parse_keqv_list(urllib.request.parse_http_list(rest))
        realm = parts.get("realm", "")
        if kind.lower() != "bearer" or not realm:
            raise ValueError(
                f"{self._reference.host} sent an unsupported challenge: {challenge[:80]!r}"
            )
        if login and realm.startswith("http://") and self._base.startswith("https://"):
            raise ValueError(f"refusing to send the login over plain HTTP to {realm[:80]!r}")
        query = {"scope": f"repository:{self._reference.repository}:pull"}
        if "service" in parts:
            query["service"] = parts["service"]
        headers = {"Authorization": f"Basic {login}"} if login else {}
        with open_url(f"{realm}?{urllib.parse.urlencode(query)}", self._web, headers) as response:
            found: Token = decode(response.read(TOKEN_BYTES_MAX), Token, "the token")
        return f"Bearer {found.token or found.access_token}"


def find_login(path: str, host: str) -> str:
    """Return a registry's credentials in Basic encoding, or "" if there are none.

    Raises: ValueError, OSError.
    """
    if not path:
        return ""
    with open(path, "rb") as file:
        if os.fstat(file.fileno()).st_mode & 0o077:
            raise ValueError(f"{path} can be read by others; chmod 600 it")
        known: Any = json.load(file)
    names = (DOCKER_LOGIN, host) if host == DOCKER else (host, f"https://{host}")
    for name in names:
        login = known.get("auths", {}).get(name, {})
        if "username" in login:
            pair = f"{login['username']}:{login['password']}"
            return base64.b64encode(pair.encode()).decode()
        if "auth" in login:
            return str(login["auth"])
    return ""
