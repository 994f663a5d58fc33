"""Web servers of tests, on this machine."""

import contextlib
import threading
from collections.abc import Callable, Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import ClassVar


class QuietHandler(SimpleHTTPRequestHandler):
    """Serves files and remembers the status of each answer."""

    answers: ClassVar[list[int]] = []

    def send_response(self, code: int, message: str | None = None) -> None:
        self.answers.append(code)
        super().send_response(code, message)

    def log_message(self, format: str, *args: object) -> None:
        return


def answering(answer: Callable[[QuietHandler], None]) -> type[QuietHandler]:
    """A handler that answers each GET by this function."""

    class Handler(QuietHandler):
        def do_GET(self) -> None:
            answer(self)

    return Handler


def redirecting(target: str) -> type[QuietHandler]:
    """A handler that sends everybody elsewhere, but for those who want a file."""

    def answer(handler: QuietHandler) -> None:
        if handler.path == "/file":
            SimpleHTTPRequestHandler.do_GET(handler)
            return
        handler.send_response(302)
        handler.send_header("Location", target)
        # A page that never ends, but is not worth reading.
        handler.send_header("Content-Length", str(1 << 40))
        handler.end_headers()

    return answering(answer)


@contextlib.contextmanager
def web(directory: Path, kind: type[QuietHandler] = QuietHandler) -> Iterator[str]:
    """Serve a directory; yields the server's address as a URL."""
    kind.answers = []
    handler = partial(kind, directory=str(directory))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()
            thread.join()
