"""Serve the console's HTML, scripts and styles from memory."""

import hashlib
from pathlib import Path

from starlette.requests import Request
from starlette.responses import Response

from schedulers.sdk.http.errors import HttpError

DIRECTORY = Path(__file__).with_name("static")
MEDIA_TYPES = {
    ".css": "text/css",
    ".html": "text/html",
    ".js": "text/javascript",
    ".svg": "image/svg+xml",
}


class Assets:
    """The files are read once, so an upgrade of the package cannot mix two versions."""

    def __init__(self) -> None:
        self._files = {
            f"/static/{path.relative_to(DIRECTORY)}": (path.read_bytes(), MEDIA_TYPES[path.suffix])
            for path in sorted(DIRECTORY.rglob("*"))
            if path.suffix in MEDIA_TYPES
        }
        self._files["/"] = self._files.pop("/static/index.html")
        contents = b"".join(content for content, _ in self._files.values())
        self._etag = f'"{hashlib.sha256(contents).hexdigest()[:32]}"'

    def respond(self, request: Request) -> Response:
        """Raises: HttpError if the path names no file."""
        path = request.scope["path"]
        if path not in self._files:
            raise HttpError(404, f"there is no page {path}; the console is at /")
        headers = {"cache-control": "no-cache", "etag": self._etag}
        if request.headers.get("if-none-match") == self._etag:
            return Response(status_code=304, headers=headers)
        content, media_type = self._files[path]
        return Response(content, headers=headers, media_type=media_type)
