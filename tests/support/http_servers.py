"""Web servers of tests, on this machine."""

import contextlib
import socket
import ssl
import subprocess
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
    """A handler that answers each GET, HEAD, POST and CONNECT with this function."""

    class Handler(QuietHandler):
        def do_GET(self) -> None:
            answer(self)

        do_HEAD = do_POST = do_CONNECT = do_GET  # noqa: N815

    return Handler


def respond(handler, status, content=b"", **headers):
    """Send a whole response. An underscore in a header's name stands for a hyphen."""
    handler.send_response(status)
    for name, value in {"Content_Length": len(content), **headers}.items():
        handler.send_header(name.replace("_", "-"), str(value))
    handler.end_headers()
    if handler.command != "HEAD":
        handler.wfile.write(content)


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
def refusing_port() -> Iterator[int]:
    """Yield a loopback port that refuses connections, because it is bound but not listening."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound.getsockname()[1]


def make_certificates(directory: Path) -> Path:
    """Write a private CA (ca.crt) and its certificate for loopback (server.crt, server.key)."""
    directory.mkdir(exist_ok=True)
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
    for options in (
        "-subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign",
        "-subj /CN=server -keyout server.key -out server.crt -CA ca.crt -CAkey ca.key "
        "-addext subjectAltName=DNS:localhost,IP:127.0.0.1 -addext basicConstraints=CA:FALSE",
    ):
        subprocess.run(f"{new} {options}".split(), cwd=directory, check=True, capture_output=True)
    return directory


@contextlib.contextmanager
def web(
    directory: Path, kind: type[QuietHandler] = QuietHandler, certificates: Path | None = None
) -> Iterator[str]:
    """Serve a directory, over TLS if `certificates` is given, and yield the server's URL."""
    kind.answers = []
    handler = partial(kind, directory=str(directory))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        if certificates is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificates / "server.crt", certificates / "server.key")
            server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            yield f"{'https' if certificates else 'http'}://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()
            thread.join()
