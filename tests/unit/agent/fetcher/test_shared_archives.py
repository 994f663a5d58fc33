"""An archive is unpacked once, and it stays while a launch uses it."""

import functools
import http.server
import io
import tarfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from agent.fetcher.cache import Cache
from agent.fetcher.fetcher import Fetcher, FetchFailed, FetchRules
from agent.fetcher.http_policy import HttpPolicy
from agent.fetcher.shared_archives import SharedArchives, link_entries
from agent.fetcher.transfer import Transfer
from protocol.messages.values import Uri


class Host:
    """The fetcher of one agent, which counts its extractions."""

    def __init__(self, directory, cache_bytes=1 << 20):
        self.directory, self.extractions = directory, 0
        self.archives = SharedArchives(directory / "archives", 0)
        self.archives.open(lambda launch: True)
        self.cache = Cache(directory / "cache", cache_bytes)
        self.cache.open()

    def fetch(self, launch, value, checksum=""):
        sandbox, transfer = self.directory / str(launch), Transfer(1 << 20)
        sandbox.mkdir(exist_ok=True)

        def share(key, unpack):
            def counted(directory):
                self.extractions += 1
                return unpack(directory)

            tree = self.archives.use(key, launch, counted, transfer)
            link_entries(tree, str(tree), str(sandbox), None)

        rules = FetchRules(self.cache, HttpPolicy(blocked=(), blocks_machine=False))
        uri = Uri(str(value), extract=True, checksum=checksum, is_shared=True)
        Fetcher(str(sandbox), None, rules, transfer, None).fetch((uri,), share)
        return sandbox / "app/file"


def pack(directory, text):
    with tarfile.open(directory / "app.tar", "w") as archive:
        member = tarfile.TarInfo("app/file")
        member.size, member.mode = len(text), 0o600
        archive.addfile(member, io.BytesIO(text))
    return directory / "app.tar"


def test_concurrent_launches_unpack_once_and_a_changed_file_again(tmp_path, shelf):
    host, path = Host(tmp_path), pack(shelf, b"one")
    with ThreadPoolExecutor() as pool:
        files = list(pool.map(lambda launch: host.fetch(launch, path), range(1, 5)))
    assert (host.extractions, len({each.resolve() for each in files})) == (1, 1)
    assert files[0].stat().st_mode & 0o777 == 0o444
    assert host.fetch(5, pack(shelf, b"two")).read_bytes() == b"two"
    assert files[0].read_bytes() == b"one"


@pytest.mark.parametrize("cache_bytes", [0, 1 << 20])
def test_download_is_unpacked_once_with_and_without_the_cache(tmp_path, cache_bytes):
    host = Host(tmp_path, cache_bytes)
    pack(tmp_path, b"remote")
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=tmp_path)
    with http.server.HTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            url = f"http://127.0.0.1:{server.server_port}/app.tar"
            contents = [host.fetch(launch, url).read_bytes() for launch in (1, 2)]
        finally:
            server.shutdown()
    assert (contents, host.extractions) == ([b"remote"] * 2, 1)


def test_archive_is_evicted_only_after_its_last_user_even_across_a_restart(tmp_path, shelf):
    host, path = Host(tmp_path), pack(shelf, b"one")
    file = host.fetch(1, path)
    host.fetch(2, path)
    host.fetch(3, path)
    host.archives = SharedArchives(tmp_path / "archives", 0)
    host.archives.open(lambda launch: launch != 3)
    host.archives.release(1)
    assert file.exists()
    host.archives.release(2)
    assert not file.exists()


def test_wrong_checksum_and_taken_name_fail_the_fetch(tmp_path, shelf):
    host, path = Host(tmp_path), pack(shelf, b"one")
    host.fetch(1, path)
    with pytest.raises(FetchFailed, match="checksum mismatch"):
        host.fetch(2, path, "sha256:" + "0" * 64)
    Path(tmp_path, "2/app").mkdir()
    with pytest.raises(FetchFailed, match="the sandbox already has 'app'"):
        host.fetch(2, path)
