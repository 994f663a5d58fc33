"""What does not fit on a task's disk is not brought there, and the task is told so."""

import tarfile
from http.server import SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from agent.fetcher.disk_budget import DiskBudget
from agent.fetcher.fetcher import Fetcher, FetchFailed
from agent.fetcher.transfer import Transfer
from protocol.messages.values import Uri
from tests.support.http_servers import QuietHandler, answering, web
from tests.unit.agent.fetcher.test_fetcher import rules_of

KIB, GIB = 1 << 10, 1 << 30


@pytest.fixture
def shelf(tmp_path: Path) -> Path:
    """Two files, and an archive of both."""
    directory = tmp_path / "shelf"
    directory.mkdir()
    with tarfile.open(directory / "both.tgz", "w:gz") as archive:
        for name in ("a", "b"):
            (directory / name).write_bytes(bytes(40 * KIB))
            archive.add(directory / name, name)
    return directory


def fetch(sandbox: Path, disk_bytes: int, *uris: Uri) -> None:
    transfer = Transfer(16 * GIB, budget=DiskBudget(disk_bytes))
    Fetcher(str(sandbox), None, rules_of(sandbox), transfer, None).fetch(uris)


def test_page_larger_than_the_tasks_disk_is_refused_unread(sandbox: Path) -> None:
    def promise(handler: QuietHandler) -> None:
        handler.send_response(200)
        handler.send_header("Content-Length", str(2 * GIB))
        handler.end_headers()

    with web(sandbox, answering(promise)) as address, pytest.raises(FetchFailed) as caught:
        fetch(sandbox, GIB, Uri(f"{address}/big"))
    assert str(caught.value) == f"{address}/big: 2 GiB, but the task has disk:1GiB"


def test_page_of_unknown_size_is_refused_when_it_has_become_too_large(
    sandbox: Path, shelf: Path
) -> None:
    def copy(handler: QuietHandler) -> None:
        handler.send_response(200)
        handler.end_headers()
        handler.wfile.write(bytes(40 * KIB))

    with web(shelf, answering(copy)) as address:
        fetch(sandbox, 40 * KIB, Uri(f"{address}/page"))
        with pytest.raises(FetchFailed, match=r"page: .* MiB, but the task has disk:36KiB"):
            fetch(sandbox, 36 * KIB, Uri(f"{address}/page"))


@pytest.mark.parametrize("is_far", [False, True])
def test_files_count_together_also_those_that_are_here(
    sandbox: Path, shelf: Path, is_far: bool
) -> None:
    with web(shelf) as address:
        place = address if is_far else str(shelf)
        uris = Uri(f"{place}/a"), Uri(f"{place}/b")
        fetch(sandbox, 80 * KIB, *uris)
        with pytest.raises(FetchFailed, match=r"b: 0.03906 MiB in addition to 0.03906 MiB, but"):
            fetch(sandbox, 79 * KIB, *uris)


def test_archive_counts_by_what_it_holds(sandbox: Path, shelf: Path) -> None:
    uri = Uri(f"{shelf}/both.tgz", extract=True)
    fetch(sandbox, 80 * KIB, uri)
    with pytest.raises(FetchFailed, match=r"both.tgz: 'b': .* but the task has disk:79KiB"):
        fetch(sandbox, 79 * KIB, uri)


def test_archive_may_hold_a_file_of_its_own_name(sandbox: Path, shelf: Path) -> None:
    with tarfile.open(shelf / "app.tar", "w") as archive:
        archive.add(shelf / "a", "app.tar")
    with web(shelf, answering(SimpleHTTPRequestHandler.do_GET)) as address:
        fetch(sandbox, 0, Uri(f"{address}/app.tar", extract=True))
    assert (sandbox / "app.tar").stat().st_size == 40 * KIB
