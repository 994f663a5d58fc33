"""What was fetched once is not fetched again, and is what it should be."""

import hashlib
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from agent.fetcher.fetcher import FetchFailed, FetchRules
from protocol.messages.values import Uri
from tests.support.http_servers import QuietHandler, answering, web
from tests.unit.agent.fetcher.test_fetcher import fetch, rules_of

CONTENT = b"content"
DIGEST = f"sha256:{hashlib.sha256(CONTENT).hexdigest()}"


def send_nameless(handler: QuietHandler) -> None:
    """Say neither how long a page is nor how to recognise it."""
    handler.send_response(200)
    handler.end_headers()
    handler.wfile.write(CONTENT)


@pytest.fixture
def source(tmp_path: Path) -> Path:
    directory = tmp_path / "source"
    directory.mkdir()
    (directory / "file").write_bytes(CONTENT)
    return directory


def blobs_of(sandbox: Path) -> list[Path]:
    return sorted((sandbox.parent / "cache" / "blobs").iterdir())


def test_page_that_has_not_changed_is_not_sent_again(source: Path, sandbox: Path) -> None:
    with web(source) as address:
        fetch(sandbox, Uri(f"{address}/file"))
        fetch(sandbox, Uri(f"{address}/file", filename="again"))
    assert (sandbox / "again").read_bytes() == CONTENT
    assert QuietHandler.answers == [200, 304]


def test_page_with_a_checksum_is_not_even_asked_for_again(source: Path, sandbox: Path) -> None:
    with web(source) as address:
        fetch(sandbox, Uri(f"{address}/file", checksum=DIGEST))
        fetch(sandbox, Uri(f"{address}/file", checksum=DIGEST, filename="again"))
    assert (sandbox / "again").read_bytes() == CONTENT
    assert QuietHandler.answers == [200]


def test_damaged_content_is_fetched_again(source: Path, sandbox: Path) -> None:
    with web(source) as address:
        fetch(sandbox, Uri(f"{address}/file", checksum=DIGEST))
        (blob,) = blobs_of(sandbox)
        blob.write_bytes(b"changed")
        fetch(sandbox, Uri(f"{address}/file", checksum=DIGEST, filename="again"))
    assert (sandbox / "again").read_bytes() == CONTENT
    assert QuietHandler.answers == [200, 200]


def test_content_that_the_disk_has_lost_is_fetched_again(source: Path, sandbox: Path) -> None:
    with web(source) as address:
        fetch(sandbox, Uri(f"{address}/file", checksum=DIGEST))
        (blob,) = blobs_of(sandbox)
        blob.unlink()
        blob.symlink_to("/proc/self/mem")  # whose beginning cannot be read: EIO
        fetch(sandbox, Uri(f"{address}/file", checksum=DIGEST, filename="again"))
    assert (sandbox / "again").read_bytes() == CONTENT


def test_cache_that_many_push_things_out_of_loses_nothing_on_its_way(
    source: Path, sandbox: Path
) -> None:
    for number in range(10):
        (source / str(number)).write_bytes(bytes([number]) * 1000)
    rules = rules_of(sandbox, cache_bytes=1000)

    def fetch_one(number: int) -> None:
        fetch(sandbox, Uri(f"{address}/{number % 10}", filename=str(number)), rules=rules)
        assert (sandbox / str(number)).read_bytes() == bytes([number % 10]) * 1000

    with web(source) as address, ThreadPoolExecutor(16) as threads:
        list(threads.map(fetch_one, range(400)))


def test_what_was_used_least_recently_makes_room(source: Path, sandbox: Path) -> None:
    for name in ("a", "b", "c"):
        (source / name).write_bytes(name.encode() * 40)
    rules = rules_of(sandbox, cache_bytes=100)
    with web(source) as address:
        fetch(sandbox, *(Uri(f"{address}/{name}") for name in ("a", "b", "a", "c")), rules=rules)
    kept = {blob.read_bytes()[:1] for blob in blobs_of(sandbox)}
    assert kept == {b"a", b"c"}


@pytest.mark.parametrize("kind", [QuietHandler, answering(send_nameless)])
def test_page_that_is_too_big_for_the_cache_is_not_kept(
    source: Path, sandbox: Path, kind: type[QuietHandler]
) -> None:
    with web(source, kind) as address:
        fetch(sandbox, Uri(f"{address}/file"), rules=rules_of(sandbox, 3))
    assert (sandbox / "file").read_bytes() == CONTENT
    assert blobs_of(sandbox) == []


@pytest.mark.parametrize("is_local", [True, False])
def test_other_content_than_the_checksum_says_is_refused(
    source: Path, sandbox: Path, is_local: bool
) -> None:
    wrong = f"sha256:{'0' * 64}"
    with web(source) as address, pytest.raises(FetchFailed, match=f"{DIGEST}, not {wrong}"):
        fetch(sandbox, Uri(f"{source if is_local else address}/file", checksum=wrong))
    assert blobs_of(sandbox) == []


def test_what_a_library_opens_is_fetched_where_the_operator_allows_it(
    shelf: Path, sandbox: Path
) -> None:
    (shelf / "file").write_bytes(CONTENT)
    uri, rules = f"local://{shelf}/file", rules_of(sandbox, schemes=("local",))
    with pytest.raises(FetchFailed, match="see fetch_schemes"):
        fetch(sandbox, Uri(uri))
    with pytest.raises(FetchFailed, match="No such file"):
        fetch(sandbox, Uri(f"{uri}s"), rules=rules)
    fetch(sandbox, Uri(uri, checksum=DIGEST), rules=rules)
    assert (sandbox / "file").read_bytes() == CONTENT


def test_scheme_that_is_allowed_leads_to_no_other(source: Path, sandbox: Path) -> None:
    with zipfile.ZipFile(source / "packed.zip", "w") as archive:
        archive.writestr("file", "secret")
    rules = rules_of(sandbox, schemes=("zip",))
    with pytest.raises(FetchFailed, match="see fetch_schemes"):
        fetch(sandbox, Uri(f"zip://file::file://{source}/packed.zip"), rules=rules)


def test_rules_are_shared_by_threads_that_want_the_same(source: Path, sandbox: Path) -> None:
    rules: FetchRules = rules_of(sandbox)
    with web(source) as address, ThreadPoolExecutor(4) as threads:
        uris = [Uri(f"{address}/file", checksum=DIGEST, filename=str(n)) for n in range(8)]
        list(threads.map(lambda uri: fetch(sandbox, uri, rules=rules), uris))
    assert QuietHandler.answers == [200]
