"""HTTP downloads that resume after the connection breaks."""

import hashlib
import io
from collections.abc import Callable, Mapping
from email.utils import parsedate_to_datetime
from functools import partial
from typing import Any

from agent.fetcher.connections import HttpContext, NetworkError, Response
from agent.fetcher.http import HttpStatusError, open_url

WHOLE, PARTIAL, BAD_RANGE = (200, 203), 206, 416
BUFFER_BYTES = 64 << 10

OpenResponse = Callable[[Mapping[str, str]], Response]


class FileChangedError(ValueError):
    """A download cannot resume, because the server now has other content."""

    def __init__(self) -> None:
        super().__init__("the file changed during the download")


class Download(io.BufferedReader):
    """A resumable stream of a response body. The caller closes it."""

    def __init__(
        self, response: Response, reopen: OpenResponse, web: HttpContext, *, is_checked: bool
    ) -> None:
        """`reopen` repeats the request with the given headers.

        The download resumes with a Range request if the server sends a strong validator, or if
        `is_checked` says that the caller verifies a checksum. Otherwise it reads the beginning
        again and compares it.

        Raises: HttpStatusError.
        """
        if response.status not in WHOLE:  # Unrequested partial content, or no content.
            response.close()
            raise HttpStatusError(response)
        self.headers = response.headers
        self.size = response.length
        super().__init__(_Content(response, reopen, web, is_checked), BUFFER_BYTES)


def open_download(
    url: str, web: HttpContext, headers: Mapping[str, str] | None = None, *, is_checked: bool
) -> Download:
    """Start a resumable download.

    Raises: HttpStatusError, NetworkError, ValueError, FetchCancelled.
    """
    reopen = partial(open_url, url, web)
    return Download(reopen(headers), reopen, web, is_checked=is_checked)


class _Content(io.RawIOBase):
    def __init__(
        self, response: Response, reopen: OpenResponse, web: HttpContext, is_checked: bool
    ) -> None:
        self._response: Response | None = response
        self._reopen = reopen
        self._web = web
        self._size = response.length
        self._validator = find_validator(response.headers)
        self._uses_ranges = is_checked or bool(self._validator)
        self._read_bytes = 0
        self._read_hash = hashlib.sha256()  # Updated only if ranges cannot be used.

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any, /) -> int:
        """Read into `buffer`, and reconnect after a failure.

        Raises: NetworkError, FileChangedError, ValueError, FetchCancelled.
        """
        pauses_s = iter(self._web.pauses_s)
        while True:
            try:
                content = self._read(len(buffer))
            except NetworkError:
                self._web.cancellation.check()
                pause_s = next(pauses_s, None)
                if pause_s is None:
                    raise
                self._drop()
                self._web.cancellation.sleep(pause_s)
            else:
                buffer[: len(content)] = content
                self._read_bytes += len(content)
                if not self._uses_ranges:
                    self._read_hash.update(content)
                return len(content)

    def close(self) -> None:
        self._drop()
        super().close()

    def _drop(self) -> None:
        if self._response is not None:
            self._response.close()
        self._response = None

    def _read(self, size: int) -> bytes:
        if self._response is None:
            self._response = self._resume()
        content = self._response.read_chunk(size)
        if not content and self._read_bytes < self._size:  # A server may send part of a range.
            missing = self._size - self._read_bytes
            raise NetworkError(f"the response ended {missing} bytes too early", is_transient=True)
        return content

    def _resume(self) -> Response:
        """Repeat the request, and return a response that is positioned at the next unread byte."""
        headers = {"Range": f"bytes={self._read_bytes}-"} if self._uses_ranges else {}
        if self._validator:
            headers["If-Range"] = self._validator
        try:
            response = self._reopen(headers)
        except HttpStatusError as error:
            if error.status == BAD_RANGE:
                raise FileChangedError from None
            raise
        try:
            if response.status in WHOLE:
                self._skip_beginning(response)
            elif response.status != PARTIAL or not self._uses_ranges:
                raise HttpStatusError(response)
            elif find_validator(response.headers) not in ("", self._validator) and self._validator:
                raise FileChangedError  # The server ignored If-Range.
            elif not response.headers.get("Content-Range", "").startswith(
                f"bytes {self._read_bytes}-"
            ):
                raise ValueError("the server sent a different range than requested")
        except BaseException:
            response.close()
            raise
        return response

    def _skip_beginning(self, response: Response) -> None:
        """Discard the bytes that were already read, and check that the file is still the same."""
        is_replaced = self._validator and find_validator(response.headers) != self._validator
        if is_replaced or (self._size and response.length not in (0, self._size)):
            raise FileChangedError
        skipped, left_bytes = hashlib.sha256(), self._read_bytes
        while left_bytes:
            content = response.read_chunk(min(left_bytes, BUFFER_BYTES))
            if not content:
                raise FileChangedError
            skipped.update(content)
            left_bytes -= len(content)
        if not self._uses_ranges and skipped.digest() != self._read_hash.digest():
            raise FileChangedError


def find_validator(headers: Mapping[str, str]) -> str:
    """Return a strong validator for If-Range, or "" if the response has none."""
    tag, changed, now = (headers.get(name, "") for name in ("ETag", "Last-Modified", "Date"))
    if tag:
        return "" if tag.startswith("W/") else tag
    try:  # Last-Modified is strong only if it is at least one second before Date.
        is_settled = parsedate_to_datetime(changed) < parsedate_to_datetime(now)
    except (TypeError, ValueError):
        return ""
    return changed if is_settled else ""
