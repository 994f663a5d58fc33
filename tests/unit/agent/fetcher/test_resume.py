"""A download that is cut goes on where it was, as long as it is the same page."""

import hashlib
import random
from collections.abc import Sequence
from pathlib import Path

import pytest

from agent.fetcher.fetcher import FetchFailed
from protocol.messages.values import Uri
from tests.support.http_servers import QuietHandler, answering, web
from tests.unit.agent.fetcher.test_fetcher import fetch

CONTENT = random.Random(0).randbytes(300_000)
DIGEST = f"sha256:{hashlib.sha256(CONTENT).hexdigest()}"
PIECE = 100_000
SAME, NONE, OTHER = ['"1"'] * 3, [""] * 3, ['"1"', '"2"']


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


@pytest.mark.parametrize(
    ("tags", "text"), [(OTHER, "the file changed"), (NONE, "ended 200000 bytes too early")]
)
def test_pieces_of_different_pages_are_not_put_together(
    tmp_path: Path, tags: list[str], text: str
) -> None:
    server = cutting(tags, knows_ranges=True)
    with web(tmp_path, server) as address, pytest.raises(FetchFailed, match=text):
        fetch(tmp_path, Uri(f"{address}/page"))
