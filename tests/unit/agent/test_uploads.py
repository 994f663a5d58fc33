"""The agent's cache of uploaded content."""

import asyncio
import io
import tarfile

import pytest

from agent.fetcher.fetcher import FetchFailed
from agent.tasks import uploads
from agent.tasks.provisioner import PendingLaunch
from protocol.messages.agent import ContentFetched, Launch
from protocol.messages.values import Container, TaskDescription, TaskFile
from protocol.model.stored_content import digest_of_content
from schedulers.upload_source import read_source


class Harness:
    def __init__(self, directory):
        self.cache, self.requests = uploads.UploadCache(directory / "uploads"), 0

    async def get(self, content, role="web", *, is_archive=False, sent=None):
        async def answer(request, is_wanted):
            self.requests += 1
            return ContentFetched(data=sent or content, size_bytes=len(sent or content))

        self.cache.ask_masters = answer
        file = TaskFile("f", digest=digest_of_content(content), is_archive=is_archive)
        task = TaskDescription("t", container=Container(files=(file,)))
        async with self.cache.use(PendingLaunch(Launch(1, "fw", role, task))) as found:
            return sorted(found["f"].rglob("*")) if is_archive else found["f"].read_bytes()


def test_content_is_verified_and_downloaded_once_for_each_role(tmp_path):
    async def scenario():
        harness = Harness(tmp_path)
        with pytest.raises(FetchFailed, match="the masters sent content with the digest"):
            await harness.get(b"right", sent=b"wrong")
        assert await asyncio.gather(*(harness.get(b"right") for _ in range(3))) == [b"right"] * 3
        assert harness.requests == 2
        await harness.get(b"right", "data")
        assert harness.requests == 3

    asyncio.run(scenario())


def test_cache_is_bounded(tmp_path, monkeypatch):
    monkeypatch.setattr(uploads, "CACHE_BYTES_MAX", 3 * uploads.FILE_BYTES)
    harness = Harness(tmp_path)
    for number in range(6):
        asyncio.run(harness.get(b"%d" % number))
    assert sorted(path.read_text() for path in tmp_path.rglob("content")) == ["4", "5"]


def test_empty_folder_is_unpacked(tmp_path):
    assert asyncio.run(Harness(tmp_path).get(read_source(tmp_path).content, is_archive=True)) == []


@pytest.mark.parametrize(
    "members",
    [
        [("../outside", tarfile.REGTYPE)],
        [("link", tarfile.SYMTYPE), ("link/outside", tarfile.REGTYPE)],
        [("pipe", tarfile.FIFOTYPE)],
    ],
)
def test_unsafe_archive_is_refused(tmp_path, members):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, kind in members:
            member = tarfile.TarInfo(name)
            member.type, member.linkname = kind, ".."
            archive.addfile(member)
    with pytest.raises(FetchFailed, match="cannot get the uploaded file f"):
        asyncio.run(Harness(tmp_path).get(packed.getvalue(), is_archive=True))
    assert [path.name for path in tmp_path.rglob("*")] == ["uploads"]
