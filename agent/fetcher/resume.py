"""HTTP downloads that resume with a Range request after the connection breaks."""

import http.client
import io
import time
from collections.abc import Callable, Mapping
from email.message import Message
from email.utils import parsedate_to_datetime
from functools import partial
from http.client import HTTPResponse
from typing import Any

from agent.fetcher.http import PageError, Web, open_page

WHOLE, PARTIAL, TROUBLED_MIN = (200, 203), 206, 500
BUFFER_BYTES = 64 << 10
PAUSES_S = (0.1, 0.5, 2.0, 5.0)  # Delays between consecutive retries that receive no data.

OpenPage = Callable[[Mapping[str, str]], HTTPResponse]


class Download(io.BufferedReader):
    """A resumable stream of a response body. The caller closes it."""

    def __init__(self, page: HTTPResponse, reopen: OpenPage, *, is_checked: bool) -> None:
        """`reopen` repeats the request with the given headers.

        If the server sends no strong validator, the download resumes only when `is_checked` says
        that the caller verifies a checksum.

        Raises: HttpStatusError.
        """
        if page.status not in WHOLE:  # Unrequested partial content, or no content.
            page.close()
            raise PageError(page.status, page.reason, page.headers)
        self.headers = page.headers
        self.size = page.length or 0  # 0 without a Content-Length.
        super().__init__(_Content(page, reopen, is_checked), BUFFER_BYTES)


def open_download(
    url: str, web: Web, headers: Mapping[str, str] | None = None, *, is_checked: bool
) -> Download:
    """Start a resumable download.

    Raises: HttpStatusError, ValueError, OSError.
    """
    reopen = partial(open_page, url, web)
    return Download(reopen(headers), reopen, is_checked=is_checked)


class _Content(io.RawIOBase):
    def __init__(self, page: HTTPResponse, reopen: OpenPage, is_checked: bool) -> None:
        self._page: HTTPResponse | None = page
        self._reopen = reopen
        self._validator = find_validator(page.headers)
        self._can_resume = is_checked or bool(self._validator)
        self._read_bytes = 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any, /) -> int:
        """Read into `buffer`, and reconnect after a failure.

        Raises: ValueError, OSError, HTTPException.
        """
        pauses_s = iter(PAUSES_S if self._can_resume else ())
        while True:
            try:
                if self._page is None:
                    self._page = self._resume()
                content = read_piece(self._page, len(buffer))
            except (OSError, http.client.HTTPException):
                pause_s = next(pauses_s, None)
                if pause_s is None:
                    raise
                self._drop()
                time.sleep(pause_s)
            else:
                buffer[: len(content)] = content
                self._read_bytes += len(content)
                return len(content)

    def close(self) -> None:
        self._drop()
        super().close()

    def _drop(self) -> None:
        if self._page is not None:
            self._page.close()
        self._page = None

    def _resume(self) -> HTTPResponse:
        """Repeat the request, and return a response that is positioned at the next unread byte."""
        headers = {"Range": f"bytes={self._read_bytes}-"}
        if self._validator:
            headers["If-Range"] = self._validator
        try:
            page = self._reopen(headers)
        except PageError as error:
            if error.status < TROUBLED_MIN:
                raise
            raise OSError(str(error)) from None  # Retry: the server may be restarting.
        try:
            if page.status != PARTIAL:  # The server ignored the range.
                if find_validator(page.headers) != self._validator:
                    raise ValueError("the file changed during the download")
                left_bytes = self._read_bytes
                while left_bytes:
                    content = read_piece(page, min(left_bytes, BUFFER_BYTES))
                    if not content:
                        raise ValueError("the file became shorter during the download")
                    left_bytes -= len(content)
            elif not page.headers.get("Content-Range", "").startswith(f"bytes {self._read_bytes}-"):
                raise ValueError("the server sent a different range than requested")
        except BaseException:
            page.close()
            raise
        return page


def find_validator(headers: Message) -> str:
    """Return a strong validator for If-Range, or "" if the response has none."""
    tag, changed, now = (headers.get(name, "") for name in ("ETag", "Last-Modified", "Date"))
    if tag:
        return "" if tag.startswith("W/") else tag
    try:  # Last-Modified is strong only if it is at least one second before Date.
        is_settled = parsedate_to_datetime(changed) < parsedate_to_datetime(now)
    except (TypeError, ValueError):
        return ""
    return changed if is_settled else ""


def read_piece(page: HTTPResponse, size: int) -> bytes:
    """Return the bytes that are available, or b"" at the end of the body.

    Raises: OSError, HTTPException.
    """
    content = page.read1(size)
    if not content and page.length:
        raise ConnectionResetError(f"ended {page.length} bytes too early")
    return content
