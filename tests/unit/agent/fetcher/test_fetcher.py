"""URIs are brought in, or it is said why not."""

import ctypes
import os
import tarfile
from dataclasses import replace
from http.server import SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from agent.fetcher.cache import Cache
from agent.fetcher.fetcher import Fetcher, FetchFailed, FetchRules, file_name
from agent.fetcher.http_policy import HttpPolicy
from agent.fetcher.masked_paths import MaskedPaths
from agent.fetcher.transfer import Transfer
from protocol.messages.values import Uri
from tests.support.http_servers import QuietHandler, answering, redirecting, refusing_port, web

NOBODY = 65534
OPENED = 0x20  # of inotify

libc = ctypes.CDLL(None, use_errno=True)


@pytest.fixture
def source(tmp_path: Path) -> Path:
    directory = tmp_path / "source"
    directory.mkdir()
    (directory / "file").write_text("content")
    return directory


def rules_of(
    sandbox: Path, cache_bytes: int = 1 << 20, schemes: tuple[str, ...] = ()
) -> FetchRules:
    """The rules of an agent that allows everything, with a cache beside the sandbox."""
    cache = Cache(sandbox.parent / "cache", cache_bytes)
    cache.open()
    return FetchRules(cache, HttpPolicy(), schemes)


def fetch(
    sandbox: Path, *uris: Uri, rules: FetchRules | None = None, bytes_max: int = 1 << 20
) -> None:
    Fetcher(str(sandbox), None, rules or rules_of(sandbox), Transfer(bytes_max), None).fetch(uris)


def test_file_is_copied_by_path_and_by_uri(source: Path, sandbox: Path) -> None:
    fetch(sandbox, Uri(f"{source}/file"), Uri(f"file://{source}/file", filename="other"))
    assert (sandbox / "file").read_text() == (sandbox / "other").read_text() == "content"
    assert not os.access(sandbox / "file", os.X_OK) or os.geteuid() == 0


def test_file_that_the_kernel_makes_up_may_be_shorter_than_it_says(sandbox: Path) -> None:
    fetch(sandbox, Uri("/sys/devices/system/cpu/online"))
    assert (sandbox / "online").read_text() == Path("/sys/devices/system/cpu/online").read_text()


def test_executable_is_made_so(source: Path, sandbox: Path) -> None:
    fetch(sandbox, Uri(f"{source}/file", executable=True))
    assert (sandbox / "file").stat().st_mode & 0o777 == 0o755


def test_page_is_loaded(source: Path, sandbox: Path) -> None:
    with web(source) as address:
        fetch(sandbox, Uri(f"{address}/file?version=2"))
    assert (sandbox / "file").read_text() == "content"


def test_page_that_is_missing_is_named(source: Path, sandbox: Path) -> None:
    with web(source) as address, pytest.raises(FetchFailed) as caught:
        fetch(sandbox, Uri(f"{address}/missing"))
    assert str(caught.value) == f"{address}/missing: HTTP 404 File not found"


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        ("HTTP/1.1 206 Partial Content\r\nContent-Length: 1\r\n\r\nx", "HTTP 206 Partial Content"),
        ("HTTP/1.1 204 No Content\r\n\r\n", "HTTP 204 No Content"),
        ("SSH-2.0-x\r\n", "the response is not HTTP; it begins with 'SSH-2.0-x\\r\\n'"),
    ],
)
def test_answer_that_is_no_page_is_named(sandbox: Path, answer: str, text: str) -> None:
    def send(handler: QuietHandler) -> None:
        handler.wfile.write(answer.encode())

    with web(sandbox, answering(send)) as address, pytest.raises(FetchFailed) as caught:
        fetch(sandbox, Uri(f"{address}/page"))
    assert str(caught.value) == f"{address}/page: {text}"


def test_login_in_a_uri_is_shown_to_its_server_alone(source: Path, sandbox: Path) -> None:
    seen: list[str | None] = []

    def note(handler: QuietHandler) -> None:
        seen.append(handler.headers["Authorization"])
        SimpleHTTPRequestHandler.do_GET(handler)

    def send_on(handler: QuietHandler) -> None:
        seen.append(handler.headers["Authorization"])
        handler.send_response(302)
        handler.send_header("Location", f"{other}/missing?signature=s")
        handler.end_headers()

    with web(source, answering(note)) as other, web(source, answering(send_on)) as first:
        uri = f"{first.replace('//', '//u%40x:p%3A@')}/file?signature=s"
        with pytest.raises(FetchFailed) as caught:
            fetch(sandbox, Uri(uri))
    assert seen == ["Basic dUB4OnA6", None]
    assert str(caught.value) == f"{first}/file?…: HTTP 404 File not found"


def test_archive_is_unpacked_and_removed(source: Path, sandbox: Path) -> None:
    with tarfile.open(source / "a.tgz", "w:gz") as archive:
        archive.add(source / "file", "inside/file")
    fetch(sandbox, Uri(f"{source}/a.tgz", extract=True))
    assert (sandbox / "inside" / "file").read_text() == "content"
    assert not (sandbox / "a.tgz").exists()


def test_archive_stays_when_nobody_asked_to_unpack_it(source: Path, sandbox: Path) -> None:
    (source / "a.tgz").write_text("anything")
    fetch(sandbox, Uri(f"{source}/a.tgz"))
    assert (sandbox / "a.tgz").read_text() == "anything"


@pytest.mark.parametrize(
    ("uri", "text"),
    [
        (Uri("/missing/file"), "No such file or directory"),
        (Uri("ftp:///file"), "only http://"),
        (Uri("relative"), "only http://"),
        (Uri("/etc"), "not a regular file"),
        (Uri("/dev/zero"), "not a regular file"),
        (Uri("/etc/passwd", filename="../up"), "leads out"),
        (Uri("/etc/passwd", filename="a/b"), "cannot be a file name"),
        (Uri("/etc/passwd", filename="stdout"), "cannot be a file name"),
        (Uri("http:///"), "append #name=FILE"),
        (Uri("http:///file"), "has no host"),
    ],
)
def test_uri_that_cannot_be_had_is_named(sandbox: Path, uri: Uri, text: str) -> None:
    with pytest.raises(FetchFailed) as caught:
        fetch(sandbox, uri)
    assert str(caught.value).startswith(f"{uri.value}: ")
    assert text in str(caught.value)


def test_refused_connection_is_named(sandbox: Path) -> None:
    with refusing_port() as port, pytest.raises(FetchFailed, match=r"/file: Connection refused$"):
        fetch(sandbox, Uri(f"http://127.0.0.1:{port}/file"))


def test_what_is_no_file_is_not_even_opened(source: Path, sandbox: Path) -> None:
    """Some devices act as soon as they are opened."""
    os.mkfifo(source / "pipe")
    watch = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
    assert libc.inotify_add_watch(watch, os.fsencode(source / "pipe"), OPENED) > 0
    with pytest.raises(FetchFailed, match="not a regular file"):
        fetch(sandbox, Uri(f"{source}/pipe"))
    with pytest.raises(BlockingIOError):  # no event
        os.read(watch, 4096)
    os.close(watch)


def test_file_over_the_limit_is_refused(source: Path, sandbox: Path) -> None:
    with pytest.raises(FetchFailed, match="more than 3 bytes"):
        fetch(sandbox, Uri(f"{source}/file"), bytes_max=3)


def test_fetching_ends_when_nobody_wants_it(source: Path, sandbox: Path) -> None:
    transfer = Transfer(1 << 20)
    transfer.cancellation.cancel()
    fetcher = Fetcher(str(sandbox), None, rules_of(sandbox), transfer, None)
    with pytest.raises(FetchFailed, match=": cancelled"):
        fetcher.fetch((Uri(f"{source}/file"),))


@pytest.mark.parametrize(
    ("elsewhere", "text"),
    [
        ("ftp:///file", "only http"),
        ("file:///etc/passwd", "only http"),
        ("/file", ""),
    ],
)
def test_redirect_is_followed_to_pages_only(
    source: Path, sandbox: Path, elsewhere: str, text: str
) -> None:
    with web(source, redirecting(elsewhere)) as address:
        if text:
            with pytest.raises(FetchFailed, match=text):
                fetch(sandbox, Uri(f"{address}/page"))
        else:
            fetch(sandbox, Uri(f"{address}/page"))
            assert (sandbox / "page").read_text() == "content"


def test_file_that_the_tasks_user_may_not_read_is_refused(source: Path, sandbox: Path) -> None:
    (source / "file").chmod(0o600)
    nobody = (NOBODY, NOBODY)
    fetcher = Fetcher(str(sandbox), nobody, rules_of(sandbox), Transfer(1 << 20), nobody)
    with pytest.raises(FetchFailed, match="may not"):
        fetcher.fetch((Uri(f"{source}/file"),))


def test_file_of_the_agent_itself_is_no_tasks(source: Path, sandbox: Path) -> None:
    """Other tasks' sandboxes are there, which are hidden in containers."""
    (sandbox / "link").symlink_to(source / "file")
    rules = replace(rules_of(sandbox), masked=MaskedPaths(str(source)))
    for path in (source / "file", sandbox / "link"):
        with pytest.raises(FetchFailed, match="the agent's work directory"):
            fetch(sandbox, Uri(str(path), filename="got"), rules=rules)


def test_name_comes_from_the_path_of_the_uri() -> None:
    assert file_name(Uri("http://host/a/b%20c.tgz?x=/y#z")) == "b c.tgz"
    assert file_name(Uri("http://host/o/dir%2Fapp.zip?alt=media")) == "dir_app.zip"
    assert file_name(Uri("/srv/100%20?#.txt")) == "100%20?#.txt"
