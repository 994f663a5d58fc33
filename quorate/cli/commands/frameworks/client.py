"""An HTTP client for a replicated scheduler, which follows failovers."""

import http.client
import json
import ssl
import time
from collections.abc import Iterator, Mapping
from contextlib import closing
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

from protocol.credentials import Credentials, CredentialsError, load_credentials
from protocol.messages.operator import SchedulerToken
from protocol.model.scheduler_labels import ROLE_HEADER, pinned_pem
from protocol.security.tls import http_client_context
from protocol.security.tls_settings import TlsError
from quorate.cli.commands.frameworks.authorization import authorization
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import DEFAULT_MASTERS, CommandError, MisuseError, find_target

DEADLINE_S = 20.0  # longer than a failover of the masters followed by one of the scheduler
CONNECT_S = 2.0
RESPONSE_S = 30.0
READ_RESPONSE_S = 8.0  # a read is repeated sooner, because the leader may be paused
RETRY_S = 0.25
CLOSED = (ConnectionError, ssl.SSLError)
CLOSURES_MAX = 3  # connections that end without a response; a failover causes only one
NOT_APPLIED_HEADER = "quorate-not-applied"

Query = Mapping[str, Any] | None


class ApiError(CommandError):
    """The scheduler responded with an error. `body` is the decoded response."""

    def __init__(self, status: int, body: Any) -> None:
        message = body.get("message") if isinstance(body, dict) else None
        remedy = "; check --credentials" if status == 401 else ""
        super().__init__(f"{message or f'the scheduler responded with status {status}'}{remedy}")
        self.status, self.body = status, body


class SchedulerClient:
    """Sends requests with the user's credentials to the leader, or to the replica at `--url`."""

    def __init__(self, scheduler: SchedulerTarget, deadline_s: float | None = None) -> None:
        """`deadline_s` replaces `DEADLINE_S`. Raises: MisuseError for unusable credentials."""
        self.scheduler = scheduler
        self.deadline_s = deadline_s
        self.url = scheduler.url  # The address of the latest request.
        try:
            target = find_target(scheduler.masters, scheduler.credentials, scheduler.is_insecure)
        except MisuseError:
            if not scheduler.url:
                raise
            target = find_target(scheduler.masters, "", is_insecure=True)
        self.target = target  # The cluster.
        is_guess = target.is_insecure and target.masters == (DEFAULT_MASTERS,)
        self.knows_masters = not (scheduler.url and not scheduler.masters and is_guess)
        try:
            is_insecure, path = target.is_insecure, target.credentials
            self._credentials = Credentials.insecure() if is_insecure else load_credentials(path)
        except CredentialsError as error:
            raise MisuseError(str(error)) from None
        self._certificate, self._token = "", SchedulerToken()  # Both come from the masters.

    def use_endpoint(self, url: str, certificate: str, token: SchedulerToken) -> None:
        """Send requests to an endpoint that the masters have named, until one of them fails."""
        self.url, self._certificate, self._token = url, certificate, token

    def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        query: Query = None,
        is_idempotent: bool = False,
    ) -> Any:
        """Send `body` as JSON, and return the response: decoded JSON, text, or None if it is empty.

        `path` is not yet quoted. A request that certainly had no effect is retried for
        `DEADLINE_S`. One with an unknown outcome is retried only if it is a GET or `is_idempotent`.
        Raises: ApiError, CommandError.
        """
        is_idempotent |= method == "GET"
        connection, response = self._open(method, path, body, query, {}, is_idempotent)
        with closing(connection):
            return _decode(response)

    def get(self, path: str, query: Query = None) -> Any:
        """Send a GET request. See `request`."""
        return self.request("GET", path, query=query)

    def events(self, path: str, query: Query = None) -> Iterator[tuple[str, Any]]:
        """Yield the type and the data of server-sent events, reconnecting after each failover.

        Each connection starts with `("", None)`. Read the current state then, because events may
        have been missed. Raises: as `request`.
        """
        headers = {"Accept": "text/event-stream"}
        while True:
            connection, response = self._open("GET", path, None, query, headers, True)
            with closing(connection), closing(response):
                yield "", None
                fields: dict[str, str] = {}
                try:
                    for raw in response:
                        name, _, value = raw.decode().rstrip("\r\n").partition(":")
                        fields[name] = value.removeprefix(" ")
                        if not raw.strip() and "data" in fields:
                            if "id" in fields:
                                headers["Last-Event-ID"] = fields["id"]
                            yield fields.get("event", "message"), json.loads(fields["data"])
                            fields = {}
                except (OSError, http.client.HTTPException):
                    pass  # The leader has failed or does not respond, so look it up again.
            time.sleep(RETRY_S)

    def _open(
        self,
        method: str,
        path: str,
        body: Any,
        query: Query,
        headers: Mapping[str, str],
        is_idempotent: bool,
    ) -> tuple[http.client.HTTPConnection, http.client.HTTPResponse]:
        headers = {"Content-Type": "application/json", **headers}
        if role := self.target.role:
            headers[ROLE_HEADER] = role
        content = None if body is None else json.dumps(body).encode()
        target = quote(path, errors="replace") + (f"?{urlencode(query, True)}" if query else "")
        deadline = time.monotonic() + (DEADLINE_S if self.deadline_s is None else self.deadline_s)
        rejections = closures = 0
        while True:
            connection, prefix = self._make_connection()
            is_encrypted = isinstance(connection, http.client.HTTPSConnection)
            self._credentials.refresh()
            login = authorization(
                self._credentials, self._token, connection.host, is_encrypted=is_encrypted
            )
            may_be_applied = False
            try:
                connection.connect()
                connection.sock.settimeout(READ_RESPONSE_S if method == "GET" else RESPONSE_S)
                may_be_applied = True
                connection.request(method, prefix + target, content, headers | login)
                response = connection.getresponse()
                if response.status < 300:
                    return connection, response
                error = ApiError(response.status, _decode(response))
                # A token expires, and a new leader of the masters does not know it.
                rejections += response.status == 401
                is_stale = response.status == 401 and bool(self._token.token) and rejections == 1
                if response.status != 503 and not is_stale:
                    connection.close()
                    raise error
                may_be_applied = not is_stale and not response.getheader(NOT_APPLIED_HEADER)
                reason = str(error)
            except (OSError, http.client.HTTPException) as failure:
                if advice := self._explain_bad_certificate(failure):
                    connection.close()
                    raise CommandError(f"cannot connect to {self.url}: {advice}") from None
                reason = getattr(failure, "strerror", "") or str(failure)
                # In TLS 1.3, a server refuses a client's certificate only after the handshake.
                if is_encrypted and may_be_applied and isinstance(failure, CLOSED):
                    closures += 1
                    reason += "; if it requires a client certificate, set tls_cert and tls_key"
            connection.close()
            where = f"the scheduler {self.scheduler.name} at {self.url}"
            if may_be_applied and not is_idempotent:
                raise CommandError(
                    f"{where} did not confirm the change ({reason}); it may have been applied, so "
                    "check before you retry"
                )
            if time.monotonic() >= deadline or closures >= CLOSURES_MAX:
                raise CommandError(
                    f"{where} is unavailable ({reason}); check that "
                    f"`quorate {self.scheduler.group} serve` is running"
                )
            self.url = self.scheduler.url
            time.sleep(RETRY_S)

    def _make_connection(self) -> tuple[http.client.HTTPConnection, str]:
        if not self.url:
            from quorate.cli.commands.frameworks.discovery import find_scheduler

            self.url, self._certificate, self._token = find_scheduler(self.scheduler, self.target)
        try:
            url = urlsplit(self.url if "://" in self.url else f"http://{self.url}")
            host, prefix = (url.hostname or "").encode("idna").decode(), url.path.rstrip("/")
            if host and url.scheme == "http":
                return http.client.HTTPConnection(host, url.port or 80, CONNECT_S), prefix
            if host and url.scheme == "https":
                context = http_client_context(self._credentials.tls, pinned_pem(self._certificate))
                if self.scheduler.url:  # A proxy in front of the scheduler may lack TLS 1.3.
                    context.minimum_version = ssl.TLSVersion.TLSv1_2
                connection = http.client.HTTPSConnection(
                    host, url.port or 443, timeout=CONNECT_S, context=context
                )
                return connection, prefix
        except TlsError as error:
            raise MisuseError(str(error)) from None
        except (ValueError, http.client.InvalidURL):
            pass
        raise MisuseError(f"{self.url!r} is not a scheduler's URL; expected http://HOST:PORT")

    def _explain_bad_certificate(self, failure: Exception) -> str:
        """Return the cause and the remedy if the certificate is not trusted, or else ""."""
        # A generated certificate changes when its replica restarts, so that failure is retried.
        if isinstance(failure, ssl.SSLCertVerificationError) and not pinned_pem(self._certificate):
            remedy = "; leave out --url if it is a generated one" if self.scheduler.url else ""
            return f"{failure.verify_message}; set tls_ca to the CA of its certificate{remedy}"
        return ""


def _decode(response: http.client.HTTPResponse) -> Any:
    try:
        content = response.read()
        if content and "json" in response.getheader("content-type", ""):
            return json.loads(content)
    except (OSError, ValueError, http.client.HTTPException) as error:
        raise CommandError(f"the scheduler's response is incomplete: {error!r}") from None
    return content.decode(errors="replace") or None
