"""A download that is cut goes on where it was, as long as it is the same page."""

import hashlib
import os
import random
from collections.abc import Sequence
from pathlib import Path

import pytest

from agent.fetcher.fetcher import FetchFailed
from protocol.messages.values import Uri
from tests.support.http_servers import QuietHandler, answering, respond, web
from tests.unit.agent.fetcher.test_fetcher import fetch

CONTENT = random.Random(0).randbytes(300_000)
DIGEST = f"sha256:{hashlib.sha256(CONTENT).hexdigest()}"
PIECE = 100_000
SAME, NONE = ['"1"'] * 3, [""] * 3


def cutting(tags: Sequence[str], *, knows_ranges: bool) -> type[QuietHandler]:
    """A server that hangs up one piece later each time; `tags` are those of its answers."""
    left = list(tags)

    def answer(handler: QuietHandler) -> None:
        tag = left.pop(0)
        asked = handler.headers.get("Range", "bytes=0-")
        begin = int(asked.removeprefix("bytes=").removesuffix("-"))
        if not knows_ranges or handler.headers.get("If-Range", tag) != tag:
            begin = 0
        handler.send_response(206 if begin else 200)
        if tag:
            handler.send_header("ETag", tag)
        if begin:
            handler.send_header("Content-Range", f"bytes {begin}-299999/300000")
        handler.send_header("Content-Length", str(len(CONTENT) - begin))
        handler.end_headers()
        handler.wfile.write(CONTENT[begin : PIECE * (len(tags) - len(left))])

    return answering(answer)


@pytest.mark.parametrize(
    ("tags", "checksum", "knows_ranges", "answers"),
    [
        (SAME, "", True, [200, 206, 206]),
        (SAME, "", False, [200, 200, 200]),
        (NONE, DIGEST, True, [200, 206, 206]),
        (NONE, "", True, [200, 200, 200]),
    ],
)
def test_page_that_is_cut_is_read_on(
    tmp_path: Path, tags: list[str], checksum: str, knows_ranges: bool, answers: list[int]
) -> None:
    server = cutting(tags, knows_ranges=knows_ranges)
    with web(tmp_path, server) as address:
        fetch(tmp_path, Uri(f"{address}/page", checksum=checksum))
    assert (tmp_path / "page").read_bytes() == CONTENT
    assert server.answers == answers


@pytest.mark.parametrize("has_tags", [True, False])
def test_file_that_changes_during_a_download_is_fetched_from_the_start(tmp_path, has_tags):
    versions = [CONTENT[::-1], CONTENT, CONTENT]

    def answer(handler):
        content = versions.pop(0)
        tag = {"ETag": f'"{content[:4].hex()}"'} if has_tags else {}
        sent = content if content == CONTENT else content[:PIECE]
        respond(handler, 200, sent, Content_Length=len(content), **tag)

    with web(tmp_path, answering(answer)) as address:
        fetch(tmp_path, Uri(f"{address}/page"))
    assert (tmp_path / "page").read_bytes() == CONTENT


def test_file_that_keeps_changing_is_refused(tmp_path):
    def answer(handler):
        respond(handler, 200, os.urandom(100), Content_Length=200)

    with (
        web(tmp_path, answering(answer)) as address,
        pytest.raises(FetchFailed, match="the file changed during the download"),
    ):
        fetch(tmp_path, Uri(f"{address}/page"))


@pytest.mark.parametrize("cut", [b"5\r\nhel", b"3\r\nhel\r\n"])
def test_chunked_response_that_is_cut_is_resumed(tmp_path, cut):
    bodies = [cut, b"5\r\nhello\r\n0\r\n\r\n"]

    def answer(handler):
        head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
        handler.wfile.write(head + bodies.pop(0))

    with web(tmp_path, answering(answer)) as address:
        fetch(tmp_path, Uri(f"{address}/page"))
    assert (tmp_path / "page").read_bytes() == b"hello"
