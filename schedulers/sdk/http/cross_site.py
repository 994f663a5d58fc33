"""Refuse changes that a page of another site makes through a user's browser."""

import ipaddress

from starlette.requests import Request

from schedulers.sdk.http.errors import HttpError

SAFE_METHODS = ("GET", "HEAD", "OPTIONS")
FORM_TYPES = ("application/x-www-form-urlencoded", "multipart/form-data", "text/plain")


def refuse_cross_site(request: Request, own_address: str, *, is_authenticated: bool) -> None:
    """Raises: HttpError if the request may change something and may come from another site."""
    refuse_foreign_origin(request, own_address, is_authenticated=is_authenticated)
    media_type = request.headers.get("content-type", "").partition(";")[0].strip().lower()
    if request.method == "POST" and media_type in FORM_TYPES:
        raise HttpError(415, f"{media_type} is not accepted; send Content-Type: application/json")


def refuse_foreign_origin(request: Request, own_address: str, *, is_authenticated: bool) -> None:
    """Like `refuse_cross_site`, for an API that has to accept the media types of HTML forms."""
    if request.method in SAFE_METHODS:
        return
    headers = request.headers
    is_foreign = headers.get("sec-fetch-site", "none") not in ("none", "same-origin")
    if (origin := headers.get("origin")) is not None:
        host = headers.get("host", "")
        is_foreign |= origin.partition("://")[2] != host
        # A site can point its own DNS name at this server. The browser has no credentials for that
        # name, so only a server without authentication has to check it.
        is_foreign |= not (is_authenticated or host == own_address or _needs_no_dns(host))
    if is_foreign:
        raise HttpError(403, "a request from another site may not change anything")


def _needs_no_dns(host: str) -> bool:
    name = host[1:].partition("]")[0] if host.startswith("[") else host.partition(":")[0]
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return name == "localhost"
    return True
