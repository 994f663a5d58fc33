"""A client for image registries that implement the Distribution API v2."""

import glob
import ipaddress
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import IO

from agent.fetcher.connections import HttpContext, NetworkError, Response, supports_tls
from agent.fetcher.http import HttpStatusError, is_outage, open_url
from agent.fetcher.resume import Download
from agent.fetcher.urls import split_url
from agent.images.logins import Login, find_login
from agent.images.manifests import ACCEPTED, MANIFEST_BYTES_MAX
from agent.images.references import DOCKER, Reference
from agent.images.registry_auth import Authorization, authorize

DOCKER_HOST = "registry-1.docker.io"
BAD_REQUEST, UNAUTHORIZED, FORBIDDEN, NOT_FOUND = 400, 401, 403, 404
# Docker and Podman keep a registry's CA certificates in <directory>/<host:port>/*.crt.
CA_DIRECTORIES = ("/etc/docker/certs.d", "/etc/containers/certs.d")
SESSIONS_MAX = 1024  # A token has a few kilobytes.
HANDSHAKE_S = 5.0  # A plain server may wait silently for a request line.


@dataclass(slots=True)
class Session:
    """The state that is kept between pulls from one repository."""

    scheme: str = ""
    authorization: Authorization = field(default_factory=Authorization)


class Sessions:
    """The sessions of the most recently used repositories. It is thread-safe."""

    def __init__(self) -> None:
        self._sessions: dict[str, Session] = {}
        self._lock = threading.Lock()

    def find(self, location: str) -> Session:
        """Return the session of a repository, which is created if necessary."""
        with self._lock:
            session = self._sessions.pop(location, Session())
            self._sessions[location] = session
            if len(self._sessions) > SESSIONS_MAX:
                del self._sessions[next(iter(self._sessions))]
            return session


class Registry:
    """Reads one repository, and authenticates when the registry sends a challenge."""

    def __init__(
        self,
        reference: Reference,
        web: HttpContext,
        logins: str,
        plain: tuple[str, ...],
        session: Session,
    ) -> None:
        """`logins` is a `docker login` config file. Hosts in `plain` are accessed over HTTP."""
        self.location = reference.location
        self._reference = reference
        self._logins = logins
        self._login = Login()
        self._session = session
        self._address = DOCKER_HOST if reference.host == DOCKER else reference.host
        self._is_plain = reference.host in map(str.lower, plain)
        ca_files = (*web.policy.ca_files, *_list_ca_files(reference.host))
        self._web = replace(web, policy=replace(web.policy, ca_files=ca_files))

    def resolve(self, tag: str) -> str:
        """Return a tag's digest, or "" if the registry does not report it.

        It sends HEAD, which registries do not count as a pull.

        Raises: ValueError, OSError.
        """
        try:
            with self._open_manifest(tag, {}, "HEAD") as response:
                return response.headers.get("Docker-Content-Digest", "")
        except HttpStatusError as error:
            if is_outage(error):
                raise
            if error.status == UNAUTHORIZED:
                raise self._explain(error) from None
            return ""  # The registry may not implement HEAD, so GET decides.

    def read_manifest(self, name: str) -> bytes:
        """Return the manifest of a tag or digest.

        Raises: ValueError, OSError.
        """
        reopen = partial(self._open_manifest, name)
        try:
            with Download(reopen({}), reopen, self._web, is_checked=False) as content:
                return content.read(MANIFEST_BYTES_MAX)
        except HttpStatusError as error:
            if error.status in (UNAUTHORIZED, FORBIDDEN, NOT_FOUND):
                raise self._explain(error) from None
            raise

    def open_blob(self, digest: str) -> IO[bytes]:
        """Open a blob for reading.

        Raises: ValueError, OSError.
        """
        reopen = partial(self._open, f"blobs/{digest}")
        return Download(reopen({}), reopen, self._web, is_checked=True)

    def _explain(self, error: HttpStatusError) -> ValueError:
        text = f"{self._reference.host} has no such image, or denies access ({error})"
        if error.status == NOT_FOUND:
            return ValueError(text)
        remedy = "add a login to the agent's image_logins"
        if self._login != Login():
            remedy = self._login.problem or "check its login in the agent's image_logins"
        return ValueError(f"{text}; {remedy}")

    def _open_manifest(
        self, name: str, headers: Mapping[str, str], method: str = "GET"
    ) -> Response:
        return self._open(f"manifests/{name}", {**headers, "Accept": ", ".join(ACCEPTED)}, method)

    def _open(self, path: str, headers: Mapping[str, str], method: str = "GET") -> Response:
        session = self._session
        scheme = session.scheme = session.scheme or self._find_scheme()
        url = f"{scheme}://{self._address}/v2/{self._reference.repository}/{path}"

        def send(authorization: str) -> Response:
            login = {"Authorization": authorization} if authorization else {}
            try:
                return open_url(url, self._web, {**headers, **login}, method=method)
            except (NetworkError, HttpStatusError) as error:
                if isinstance(error, NetworkError) or error.status == BAD_REQUEST:
                    session.scheme = ""  # The registry may have been restarted with or without TLS.
                raise

        known = session.authorization
        try:
            return send(known.header if time.monotonic() < known.expires_s else "")
        except HttpStatusError as error:
            challenge = error.headers.get("WWW-Authenticate", "")
            # The target of a redirect must not obtain the registry's login.
            if error.status != UNAUTHORIZED or not challenge or error.is_foreign:
                raise
        self._login = find_login(self._logins, self.location)
        known = session.authorization = authorize(
            challenge, self._login, self._reference.repository, self._web, is_tls=scheme == "https"
        )
        return send(known.header)

    def _find_scheme(self) -> str:
        """Return the registry's scheme. A registry on loopback may use either."""
        if self._is_plain:
            return "http"
        url = split_url(f"https://{self._address}")
        if not _is_loopback(url.host):
            return "https"
        return "https" if supports_tls(url, replace(self._web, stall_s=HANDSHAKE_S)) else "http"


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _list_ca_files(host: str) -> list[str]:
    patterns = (f"{directory}/{glob.escape(host)}/*.crt" for directory in CA_DIRECTORIES)
    return sorted(path for pattern in patterns for path in glob.glob(pattern))
