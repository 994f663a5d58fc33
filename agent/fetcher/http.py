"""An HTTP client for untrusted URLs that follows redirects and retries transient failures."""

import random
import urllib.parse
from collections import defaultdict
from collections.abc import Mapping
from http import HTTPStatus

from urllib3.exceptions import InvalidHeader
from urllib3.util import Retry

from agent.fetcher.connections import HttpContext, NetworkError, Response, send
from agent.fetcher.urls import SCHEMES, Url, split_url
from protocol.model.uris import redact_secrets

REDIRECTS = (301, 302, 303, 307, 308)
KEEPS_METHOD = (307, 308)
TRANSIENT = (408, 429, 500, 502, 503, 504)
JITTER = 0.25  # Spreads the retries of agents that failed at the same time.


class HttpStatusError(ValueError):
    """The server responded with an unexpected HTTP status."""

    def __init__(self, response: Response, note: str = "", *, is_foreign: bool = False) -> None:
        """`is_foreign` means that the response came from another origin, after a redirect."""
        super().__init__(f"HTTP {response.status} {response.reason}{note}")
        self.status = response.status
        self.headers = response.headers
        self.is_foreign = is_foreign


def is_outage(error: Exception) -> bool:
    """Return whether an error means that the server is unreachable, overloaded or failing."""
    if isinstance(error, HttpStatusError):
        is_failing = error.status >= 500 and error.status != HTTPStatus.NOT_IMPLEMENTED
        return is_failing or error.status in TRANSIENT
    return isinstance(error, NetworkError)


def open_url(
    url: str,
    web: HttpContext,
    headers: Mapping[str, str] | None = None,
    *,
    method: str = "GET",
    body: bytes | None = None,
) -> Response:
    """Send a request and return its successful response with the body unread. The caller closes it.

    Raises: HttpStatusError, NetworkError, ValueError, FetchCancelled.
    """
    pauses_s = iter(web.pauses_s)
    while True:
        try:
            return _follow_redirects(method, split_url(url), headers or {}, body, web)
        except NetworkError as error:
            web.cancellation.check()  # A cancellation looks like a dropped connection.
            pause_s = next(pauses_s, None)
            if pause_s is None or not error.is_transient:
                raise
        except HttpStatusError as error:
            pause_s, asked_s = next(pauses_s, None), _find_retry_after_s(error)
            if pause_s is None or error.status not in TRANSIENT:
                raise
            if asked_s > web.retry_after_s_max:
                error.args = (f"{error}; the server asks to retry after {asked_s:.0f} s",)
                raise
            pause_s = max(pause_s, asked_s)
        web.cancellation.sleep(pause_s * random.uniform(1, 1 + JITTER))


def _find_retry_after_s(error: HttpStatusError) -> float:
    try:
        return Retry().parse_retry_after(error.headers.get("Retry-After", "0"))
    except (InvalidHeader, ValueError, OverflowError):
        return 0.0


def _follow_redirects(
    method: str, url: Url, headers: Mapping[str, str], body: bytes | None, web: HttpContext
) -> Response:
    """Send a request and follow its redirects without reading their bodies.

    Credentials and cookies go only to the origin that they belong to.
    """
    first, common = url.origin, dict(headers)
    logins = {first: common.pop("Authorization", "")}
    cookies: defaultdict[str, dict[str, str]] = defaultdict(dict)
    for _ in range(web.policy.redirects_max + 1):
        if url.login:
            logins[url.origin] = url.login
        private = {
            "Authorization": logins.get(url.origin, ""),
            "Cookie": "; ".join(cookies[url.origin].values()),
        }
        sent = common | {name: value for name, value in private.items() if value}
        response = send(method, url, sent, body, web)
        if 200 <= response.status < 300:
            return response
        response.close()
        location = response.headers.getlist("Location")
        if response.status not in REDIRECTS or not location:
            raise HttpStatusError(response, is_foreign=url.origin != first)
        for cookie in response.headers.getlist("Set-Cookie"):
            pair = cookie.partition(";")[0].strip()
            cookies[url.origin][pair.partition("=")[0]] = pair
        url = _find_redirect(url, location[0], web)
        if body is not None and (response.status not in KEEPS_METHOD or url.origin != first):
            method, body = "GET", None
    raise HttpStatusError(response, ": too many redirects (see fetch_redirects_max)")


def _find_redirect(url: Url, location: str, web: HttpContext) -> Url:
    """Return the target of a redirect. Raises: ValueError if it must not be followed."""
    # Headers are decoded as Latin-1, but servers send the raw bytes of a name.
    location = location.encode("latin-1").decode(errors="surrogateescape")
    target = urllib.parse.urljoin(url.origin + url.target, location)
    shown, scheme = redact_secrets(target)[:200], urllib.parse.urlsplit(target).scheme
    if web.policy.redirects_max == 0:
        raise ValueError(f"redirect to {shown!r} refused: fetch_redirects_max is 0")
    if scheme not in SCHEMES:
        raise ValueError(f"redirect to {shown!r} refused: only http(s) is followed")
    if url.scheme == "https" and scheme == "http":
        raise ValueError(f"redirect from https to {shown!r} refused: it is not encrypted")
    return split_url(target)
