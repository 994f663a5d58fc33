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

from agent.fetcher.http import HttpContext, HttpStatusError, open_url

WHOLE, PARTIAL, SERVER_ERROR_MIN = (200, 203), 206, 500
BUFFER_BYTES = 64 << 10
PAUSES_S = (0.1, 0.5, 2.0, 5.0)  # Delays between consecutive retries that receive no data.

OpenResponse = Callable[[Mapping[str, str]], HTTPResponse]


class Download(io.BufferedReader):
    """A resumable stream of a response body. The caller closes it."""

    def __init__(self, response: HTTPResponse, reopen: OpenResponse, *, is_checked: bool) -> None:
        """`reopen` repeats the request with the given headers.

        If the server sends no strong validator, the download resumes only when `is_checked` says
        that the caller verifies a checksum.

        Raises: HttpStatusError.
        """
        if response.status not in WHOLE:  # Unrequested partial content, or no content.
            response.close()
            raise HttpStatusError(response.status, response.reason, response.headers)
        self.headers = response.headers
        self.size = response.length or 0  # 0 without a Content-Length.
        super().__init__(_Content(response, reopen, is_checked), BUFFER_BYTES)


def open_download(
    url: str, web: HttpContext, headers: Mapping[str, str] | None = None, *, is_checked: bool
) -> Download:
    """Start a resumable download.

    Raises: HttpStatusError, ValueError, OSError.
    """
    reopen = partial(open_url, url, web)
    return Download(reopen(headers), reopen, is_checked=is_checked)


class _Content(io.RawIOBase):
    def __init__(self, response: HTTPResponse, reopen: OpenResponse, is_checked: bool) -> None:
        self._response: HTTPResponse | None = response
        self._reopen = reopen
        self._validator = find_validator(response.headers)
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
                if self._response is None:
                    self._response = self._resume()
                content = read_chunk(self._response, len(buffer))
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
        if self._response is not None:
            self._response.close()
        self._response = None

    def _resume(self) -> HTTPResponse:
        """Repeat the request, and return a response that is positioned at the next unread byte."""
        headers = {"Range": f"bytes={self._read_bytes}-"}
        if self._validator:
            headers["If-Range"] = self._validator
        try:
            response = self._reopen(headers)
        except HttpStatusError as error:
            if error.status < SERVER_ERROR_MIN:
                raise
            raise OSError(str(error)) from None  # Retry: the server may be restarting.
        try:
            if response.status != PARTIAL:  # The server ignored the range.
                if find_validator(response.headers) != self._validator:
                    raise ValueError("the file changed during the download")
                left_bytes = self._read_bytes
                while left_bytes:
                    content = read_chunk(response, min(left_bytes, BUFFER_BYTES))
                    if not content:
                        raise ValueError("the file became shorter during the download")
                    left_bytes -= len(content)
            elif not response.headers.get("Content-Range", "").startswith(
                f"bytes {self._read_bytes}-"
            ):
                raise ValueError("the server sent a different range than requested")
        except BaseException:
            response.close()
            raise
        return response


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


def read_chunk(response: HTTPResponse, size: int) -> bytes:
    """Return the bytes that are available, or b"" at the end of the body.

    Raises: OSError, HTTPException.
    """
    content = response.read1(size)
    if not content and response.length:
        raise ConnectionResetError(f"ended {response.length} bytes too early")
    return content
