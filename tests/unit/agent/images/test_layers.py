"""Layers are unpacked as overlayfs reads them, and nothing gets out of them."""

import contextlib
import gzip
import io
import os
import shutil
import stat
import tarfile
from pathlib import Path

import pytest
from backports import zstd

from agent.containerizer.linux.passwd import Account, find_image_account
from agent.containerizer.runtime_dir import StepError
from agent.disk.headroom import check_headroom
from agent.fetcher.extract.tar import BadArchive
from agent.fetcher.transfer import DiskFull, Transfer
from agent.images.layers import unpack_layer
from agent.images.merged import MergedLayers
from agent.images.rebase import needs_rebase
from agent.images.runtime_config import read_in
from tests.faults.harness.disks import small_disk
from tests.support.images import Files, member, pack

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="images need root")
MIB = 1 << 20
LINK, HARD, DIRECTORY = tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.DIRTYPE


@pytest.fixture
def root(tmp_path: Path) -> Path:
    directory = tmp_path / "root"
    directory.mkdir()
    return directory


def unpack(root: Path, files: Files, bytes_max: int = 1 << 20) -> None:
    unpack_layer(io.BufferedReader(io.BytesIO(pack(files))), str(root), Transfer(bytes_max))


def test_links_mean_the_root_of_the_image(root: Path) -> None:
    unpack(
        root,
        {
            "usr/bin/tool": b"x",
            "bin": member("bin", LINK, "/usr/bin"),
            "bin/other": b"y",
            "hard": member("hard", HARD, "/bin/tool"),
        },
    )
    assert os.readlink(root / "bin") == "/usr/bin"
    assert (root / "usr/bin/other").read_bytes() == b"y"
    assert (root / "hard").samefile(root / "usr/bin/tool")


@pytest.mark.parametrize(
    "files",
    [
        {"../out": b"x"},
        {"a/../../out": b"x"},
        {"up": member("up", LINK, "../.."), "up/out": b"x"},
        {"up": member("up", LINK, "/proc/self/cwd"), "up/out": b"x"},
    ],
)
def test_no_name_or_link_leads_out(tmp_path: Path, root: Path, files: Files) -> None:
    with contextlib.suppress(BadArchive, OSError):
        unpack(root, files)
    assert not (tmp_path / "out").exists()
    assert not Path("out").exists()


def test_hard_link_to_a_file_of_the_machine_is_not_made(root: Path) -> None:
    unpack(root, {"hard": member("hard", HARD, "/etc/passwd")})
    assert (root / "hard").read_bytes() == b""
    with pytest.raises(ValueError, match="which is no file of the image"):
        needs_rebase(str(root), MergedLayers(()), lambda: None)


@pytest.mark.parametrize("compress", [bytes, gzip.compress, zstd.compress])
@pytest.mark.parametrize("kept_bytes", [0, 513, 1024])
def test_layer_may_be_empty_or_lack_its_padding(root, compress, kept_bytes):
    content = compress(gzip.decompress(pack({"a": b"x"}))[:kept_bytes])
    unpack_layer(io.BufferedReader(io.BytesIO(content)), str(root), Transfer(MIB))
    assert [each.read_bytes() for each in root.iterdir()] == ([b"x"] if kept_bytes else [])


def test_padding_does_not_hide_a_truncated_file(root):
    content = gzip.decompress(pack({"a": b"content"}))[:515]
    with pytest.raises(BadArchive, match="'a' is truncated"):
        unpack_layer(io.BufferedReader(io.BytesIO(content)), str(root), Transfer(MIB))


def test_modes_and_owners_are_kept_but_for_set_uid(root: Path) -> None:
    tool, device = member("tool", mode=0o6755), member("null", tarfile.CHRTYPE)
    tool.uid, tool.gid = 12, 34
    unpack(root, {"tool": tool, "null": device, "tmp": member("tmp", DIRECTORY, mode=0o1777)})
    found = (root / "tool").stat()
    assert (found.st_mode & 0o7777, found.st_uid, found.st_gid) == (0o755, 12, 34)
    assert found.st_mtime == 1_000_000_000
    assert (root / "tmp").stat().st_mode & 0o7777 == 0o1777
    assert not (root / "null").exists()


def test_what_a_layer_removes_is_marked_for_overlayfs(root: Path) -> None:
    unpack(
        root,
        {
            "etc/.wh.old": b"",
            "all/.wh..wh..opq": b"",
            ".wh.new": b"",
            "new": member("new", DIRECTORY),
        },
    )
    old = (root / "etc/old").stat()
    assert stat.S_ISCHR(old.st_mode)
    assert old.st_rdev == 0
    assert os.getxattr(root / "all", "trusted.overlay.opaque") == b"y"
    assert os.getxattr(root / "new", "trusted.overlay.opaque") == b"y"


def test_layer_packed_by_zstd_is_unpacked_and_one_cut_short_refused(root: Path) -> None:
    packed = zstd.compress(gzip.decompress(pack({"etc/os": b"x"})))
    unpack_layer(io.BufferedReader(io.BytesIO(packed)), str(root), Transfer(1 << 20))
    assert (root / "etc/os").read_bytes() == b"x"
    with pytest.raises(BadArchive, match="cannot be read"):
        unpack_layer(io.BufferedReader(io.BytesIO(packed[:40])), str(root), Transfer(1 << 20))


@pytest.mark.parametrize("field", ["uid", "gid", "mtime"])
def test_layer_with_numbers_that_are_none_is_refused(root: Path, field: str) -> None:
    entry = member("file")
    entry.pax_headers = {field: "-1e300" if field == "mtime" else "-5"}
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w", format=tarfile.PAX_FORMAT) as tar:
        tar.addfile(entry)
    content.seek(0)
    with pytest.raises(BadArchive, match="the archive cannot be read: "):
        unpack_layer(io.BufferedReader(content), str(root), Transfer(1 << 20))


def test_layer_over_its_size_is_refused(root: Path) -> None:
    with pytest.raises(BadArchive, match="more than 5 bytes"):
        unpack(root, {"a": b"abc", "b": b"abc"}, 5)


def test_long_rows_of_zeros_take_no_room(root: Path) -> None:
    disk = bytes(8 * MIB)
    unpack(root, {"disk": b"begin" + disk + b"end" + disk}, 1 << 30)
    content = (root / "disk").read_bytes()
    assert content == b"begin" + disk + b"end" + disk
    assert (root / "disk").stat().st_blocks * 512 <= 3 * MIB


def test_layer_that_can_only_be_meant_to_fill_disks_is_refused(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("agent.images.layers.RATIO_FREE_BYTES", MIB)
    with pytest.raises(BadArchive, match="more than 200 times its size"):
        unpack(root, {"bomb": b"x" * (32 * MIB)}, 1 << 30)


def test_layer_is_refused_before_the_disk_is_full(tmp_path: Path) -> None:
    with small_disk(tmp_path / "disk", 32) as disk:
        transfer = Transfer(
            1 << 30, check_headroom=lambda size: check_headroom(disk, 1 << 30, size)
        )
        content = io.BytesIO(pack({"big": b"x" * (40 * MIB)}))
        with pytest.raises(
            DiskFull, match=r"disk has only .* MiB left, and the last 4 MiB are reserved for"
        ):
            unpack_layer(io.BufferedReader(content), str(disk), transfer)
        assert shutil.disk_usage(disk).free >= 2 * MIB


def test_users_are_those_of_the_image(tmp_path: Path) -> None:
    low, high = tmp_path / "low", tmp_path / "high"
    for layer in (low, high):
        layer.mkdir()
    accounts = b"root:x:0:0::/root:/bin/sh\nweb:x:33:44:,:/srv:/bin/sh\n"
    unpack(low, {"etc/passwd": accounts, "etc/group": b"old:x:1:\n"})
    unpack(high, {"etc/group": b"web:x:44:\nlog:x:55:web,x\nother:x:66:\n"})

    def find(user: str) -> Account:
        return find_image_account(user, lambda path: read_in((str(high), str(low)), path))

    assert find("") == Account(0, 0, (), "/root", "root")
    assert find("web") == find("33") == Account(33, 44, (55,), "/srv", "web")
    assert find("web:other") == Account(33, 66, (), "/srv", "web")
    assert find("1000:7") == Account(1000, 7)
    for user in (f"{1 << 32}", f"web:{(1 << 32) - 1}"):
        with pytest.raises(StepError, match="user or group id out of range in"):
            find(user)
