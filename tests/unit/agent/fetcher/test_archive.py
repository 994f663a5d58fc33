"""Archives of strangers are unpacked without harm."""

import gzip
import io
import lzma
import os
import tarfile
import tracemalloc
import zipfile
import zlib
from collections.abc import Callable
from pathlib import Path

import pytest

from agent.fetcher.extract import archive, members
from agent.fetcher.extract.archive import Owner, is_zip
from agent.fetcher.extract.tar import BadArchive
from agent.fetcher.transfer import Transfer

MIB = 1 << 20


def member(name: str, kind: bytes = tarfile.REGTYPE, target: str = "") -> tarfile.TarInfo:
    entry = tarfile.TarInfo(name)
    entry.type = kind
    entry.linkname = target
    entry.mode = 0o6755
    return entry


def packed(tmp_path: Path, *entries: tarfile.TarInfo) -> str:
    path = tmp_path / "a.tar.gz"
    with tarfile.open(path, "w:gz") as archive:
        for entry in entries:
            content = b"abc" if entry.type == tarfile.REGTYPE else b""
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return str(path)


def unpack(path: str, directory: str, bytes_max: int, owner: Owner = None) -> None:
    archive.unpack(path, directory, Transfer(bytes_max), owner, is_zipped=is_zip(path))


@pytest.fixture
def target(tmp_path: Path) -> Path:
    directory = tmp_path / "target"
    directory.mkdir()
    return directory


def test_tar_is_unpacked_with_directories_modes_and_links(tmp_path: Path, target: Path) -> None:
    entries = (
        member("./", tarfile.DIRTYPE),
        member("./a/b/tool"),
        member("a/link", tarfile.SYMTYPE, "b/tool"),
        member("a/up", tarfile.SYMTYPE, "../a/b"),
        member("hard", tarfile.LNKTYPE, "a/b/tool"),
    )
    unpack(packed(tmp_path, *entries), str(target), MIB)
    assert (target / "a" / "link").read_bytes() == b"abc"
    assert (target / "a" / "up" / "tool").read_bytes() == b"abc"
    assert (target / "hard").samefile(target / "a" / "b" / "tool")
    assert (target / "a" / "b" / "tool").stat().st_mode & 0o7777 == 0o755


@pytest.mark.parametrize(
    "entries",
    [
        (member("../out"),),
        (member("a/../../out"),),
        (member("a", tarfile.DIRTYPE), member("hard", tarfile.LNKTYPE, "a")),
        (member("hard", tarfile.LNKTYPE, "../secret"),),
        (member("hard", tarfile.LNKTYPE, "/etc/passwd"),),
        (member("device", tarfile.CHRTYPE),),
    ],
)
def test_tar_that_leads_out_is_refused(
    tmp_path: Path, target: Path, entries: tuple[tarfile.TarInfo, ...]
) -> None:
    (tmp_path / "secret").write_text("s")
    with pytest.raises(BadArchive):
        unpack(packed(tmp_path, *entries), str(target), MIB)
    assert not (tmp_path / "out").exists()


def test_links_may_lead_out_as_those_of_tasks(tmp_path: Path, target: Path) -> None:
    """Virtual environments have links to the machine's Python."""
    places = {"bin/python": "/usr/bin/python3", "up": "../../elsewhere", "self": "self"}
    entries = [member(name, tarfile.SYMTYPE, place) for name, place in places.items()]
    entries.append(member("bin/python3", tarfile.LNKTYPE, "bin/python"))
    unpack(packed(tmp_path, *entries), str(target), MIB, owner=(65534, 65534))
    found = {name: os.readlink(target / name) for name in places}
    assert found == places
    assert os.readlink(target / "bin" / "python3") == "/usr/bin/python3"


@pytest.mark.parametrize(
    "entries",
    [
        (member("link/file"),),
        (member("link/a/file"),),
        (member("link/a", tarfile.DIRTYPE),),
        (member("link/a", tarfile.SYMTYPE, "b"),),
        (member("link/a", tarfile.LNKTYPE, "link"),),
        (member("hard", tarfile.LNKTYPE, "link/secret"),),
    ],
)
def test_nothing_is_written_or_read_through_links(
    tmp_path: Path, target: Path, entries: tuple[tarfile.TarInfo, ...]
) -> None:
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "secret").write_text("s")
    before = outside.stat()
    link = member("link", tarfile.SYMTYPE, str(outside))
    with pytest.raises((OSError, BadArchive), match="link"):
        unpack(packed(tmp_path, link, *entries), str(target), MIB, owner=(65534, 65534))
    assert os.listdir(outside) == ["secret"]
    assert (outside.stat().st_uid, outside.stat().st_mtime) == (before.st_uid, before.st_mtime)


@pytest.mark.parametrize("kind", [tarfile.REGTYPE, tarfile.SYMTYPE, tarfile.DIRTYPE])
@pytest.mark.parametrize("last", [tarfile.REGTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE])
def test_later_member_replaces_an_earlier_one_of_its_name(
    tmp_path: Path, target: Path, kind: bytes, last: bytes
) -> None:
    """As `tar -r` makes them."""
    secret = tmp_path / "secret"
    secret.write_text("s")
    first, again = member("a", last, str(secret)), member("a", kind, str(secret))
    if last == tarfile.LNKTYPE:
        first = member("a")
        again = member("a", last, "./a")
    unpack(packed(tmp_path, first, again), str(target), MIB)
    expected = first if last == tarfile.LNKTYPE else again
    assert (target / "a").is_symlink() == expected.issym()
    assert (target / "a").is_dir() == expected.isdir()
    assert secret.read_text() == "s"


@pytest.mark.parametrize(
    "content",
    [b"", b"nonsense" * 100, gzip.compress(b"nonsense" * 100, mtime=0)],
    ids=["empty", "plain", "packed"],
)
def test_what_is_no_archive_is_refused_in_one_line(
    tmp_path: Path, target: Path, content: bytes
) -> None:
    (tmp_path / "a.tar").write_bytes(content)
    with pytest.raises(
        BadArchive, match=r"^the archive cannot be read: (the file is|not a) [^\n]+$"
    ):
        unpack(str(tmp_path / "a.tar"), str(target), MIB)


def test_archive_over_its_size_is_refused(tmp_path: Path, target: Path) -> None:
    with pytest.raises(BadArchive, match="more than 5 bytes"):
        unpack(packed(tmp_path, member("a"), member("b")), str(target), 5)


def test_tar_whose_names_would_fill_the_memory_is_refused(tmp_path: Path, target: Path) -> None:
    path = tmp_path / "a.tar.gz"
    name = tarfile.TarInfo("././@LongLink")
    name.type, name.size = tarfile.GNUTYPE_LONGNAME, 64 * MIB
    with gzip.open(path, "wb") as file:
        file.write(name.tobuf(tarfile.GNU_FORMAT))
        for _ in range(64):
            file.write(b"x" * MIB)
    tracemalloc.start()
    try:
        with pytest.raises(BadArchive, match="a header has 67108864 bytes"):
            unpack(str(path), str(target), 1 << 30)
        assert tracemalloc.get_traced_memory()[1] < 16 * MIB
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("sparse_map", [b"100000000\n" + 251 * b"1\n", b"2\n8\n1\n0\n1\n"])
def test_tar_with_an_invalid_sparse_map_is_refused(tmp_path, target, sparse_map):
    entry = tarfile.TarInfo("holes")
    entry.size = 1024
    entry.pax_headers = {"GNU.sparse.major": "1", "GNU.sparse.minor": "0"}
    content = sparse_map.ljust(1024, b"\0")
    (tmp_path / "a.tar").write_bytes(entry.tobuf(tarfile.PAX_FORMAT) + content + bytes(1024))
    with pytest.raises(BadArchive, match=r"cannot be read|invalid size or sparse map"):
        unpack(str(tmp_path / "a.tar"), str(target), MIB)


@pytest.mark.parametrize("damage", ["header", "cut", "checksum"])
def test_damage_after_the_first_member_is_reported(tmp_path, target, damage):
    path = Path(packed(tmp_path, member("a"), member("b")))
    content = path.read_bytes()
    plain = gzip.decompress(content)
    damaged = {
        "header": plain[:1024] + b"x" * 512 + plain[1536:],
        "cut": plain[:1100],
        "checksum": content[:-8] + bytes(4) + content[-4:],
    }
    path.write_bytes(damaged[damage])
    with pytest.raises(BadArchive, match="the archive cannot be read"):
        unpack(str(path), str(target), MIB)


def test_archive_that_is_none_is_refused(tmp_path: Path, target: Path) -> None:
    for name in ("a.tar", "a.zip"):
        (tmp_path / name).write_bytes(b"nonsense" * 100)
        with pytest.raises(BadArchive, match="cannot be read"):
            unpack(str(tmp_path / name), str(target), MIB)


def test_tar_of_headers_without_end_is_refused(tmp_path: Path, target: Path) -> None:
    """Each of them says something of the next."""
    name = tarfile.TarInfo("././@LongLink")
    name.type, name.size = tarfile.GNUTYPE_LONGNAME, 2
    header = name.tobuf(tarfile.GNU_FORMAT) + b"a".ljust(tarfile.BLOCKSIZE, b"\0")
    (tmp_path / "a.tar").write_bytes(header * 2000)
    with pytest.raises(BadArchive, match="the archive cannot be read: "):
        unpack(str(tmp_path / "a.tar"), str(target), MIB)


def test_zip_whose_names_are_no_text_is_refused(tmp_path: Path, target: Path) -> None:
    path = zipped(tmp_path, lambda archive: archive.writestr("ä", "abc"))
    content = Path(path).read_bytes()
    Path(path).write_bytes(content.replace("ä".encode(), b"\xff\xff"))
    with pytest.raises(BadArchive, match="the archive cannot be read: "):
        unpack(path, str(target), MIB)


def test_archive_cut_short_is_refused(tmp_path: Path, target: Path) -> None:
    path = packed(tmp_path, member("a"))
    content = Path(path).read_bytes()
    Path(path).write_bytes(content[: len(content) // 2])
    with pytest.raises(BadArchive):
        unpack(path, str(target), MIB)


def zipped(
    tmp_path: Path, fill: Callable[[zipfile.ZipFile], None], kind: int = zipfile.ZIP_STORED
) -> str:
    path = tmp_path / "a.zip"
    with zipfile.ZipFile(path, "w", kind) as archive:
        fill(archive)
    return str(path)


def test_zip_is_unpacked_with_modes(tmp_path: Path, target: Path) -> None:
    def fill(archive: zipfile.ZipFile) -> None:
        tool = zipfile.ZipInfo("bin/tool")
        tool.external_attr = 0o100755 << 16
        archive.writestr(tool, "run")
        archive.writestr("readme", "text")

    unpack(zipped(tmp_path, fill), str(target), MIB)
    assert os.access(target / "bin" / "tool", os.X_OK)
    assert (target / "readme").read_text() == "text"


@pytest.mark.parametrize(
    ("name", "mode", "content"),
    [("../out", 0o100644, "x"), ("a/../../out", 0o120777, "x")],
)
def test_zip_that_leads_out_is_refused(
    tmp_path: Path, target: Path, name: str, mode: int, content: str
) -> None:
    def fill(archive: zipfile.ZipFile) -> None:
        entry = zipfile.ZipInfo(name)
        entry.external_attr = mode << 16
        archive.writestr(entry, content)

    with pytest.raises(BadArchive):
        unpack(zipped(tmp_path, fill), str(target), MIB)


def packed_by_xz(tmp_path: Path, content: bytes, dictionary_bytes: int = MIB) -> str:
    filters = [{"id": lzma.FILTER_LZMA2, "preset": 0, "dict_size": dictionary_bytes}]
    plain = io.BytesIO()
    with tarfile.open(fileobj=plain, mode="w") as tar:
        entry = member("a/file")
        entry.size = len(content)
        tar.addfile(entry, io.BytesIO(content))
    path = tmp_path / "a.tar.xz"
    half = len(plain.getvalue()) // 2
    streams = (plain.getvalue()[:half], plain.getvalue()[half:])
    path.write_bytes(b"".join(lzma.compress(each, filters=filters) for each in streams))
    return str(path)


def test_tar_in_two_streams_of_xz_is_unpacked(tmp_path: Path, target: Path) -> None:
    content = os.urandom(3 * MIB)
    unpack(packed_by_xz(tmp_path, content), str(target), 4 * MIB)
    assert (target / "a" / "file").read_bytes() == content


def test_xz_that_wants_too_much_memory_is_refused(tmp_path: Path, target: Path) -> None:
    # Only the size that the block's header names is changed, and the header's own check sum.
    path = Path(packed_by_xz(tmp_path, b"abc"))
    content = bytearray(path.read_bytes())
    header = content[12 : 12 + (content[12] + 1) * 4]
    at = header.index(bytes((0x21, 1))) + 2
    header[at] = 40  # 4 GiB
    header[-4:] = zlib.crc32(header[:-4]).to_bytes(4, "little")
    content[12 : 12 + len(header)] = header
    path.write_bytes(content)
    with pytest.raises(BadArchive, match="limit exceeded"):
        unpack(str(path), str(target), MIB)


def test_xz_that_is_cut_short_or_garbled_is_refused(tmp_path: Path, target: Path) -> None:
    path = Path(packed_by_xz(tmp_path, os.urandom(MIB)))
    content = path.read_bytes()
    for bad in (content[: MIB // 2], content[: MIB // 2] + bytes(MIB)):
        path.write_bytes(bad)
        with pytest.raises(BadArchive, match="cannot be read"):
            unpack(str(path), str(target), 4 * MIB)


def test_zip_with_a_directory_too_large_is_refused_unread(tmp_path: Path, target: Path) -> None:
    path = Path(zipped(tmp_path, lambda zip_file: zip_file.writestr("a", "abc")))
    content = bytearray(path.read_bytes())
    content[-10:-6] = (1 << 30).to_bytes(4, "little")
    path.write_bytes(b"")
    with path.open("r+b") as file:
        file.truncate(1 << 30)  # a hole
        file.seek(0, os.SEEK_END)
        file.write(content)
    tracemalloc.start()
    try:
        with pytest.raises(BadArchive, match="the zip directory has 1073741824 bytes"):
            unpack(str(path), str(target), MIB)
        assert tracemalloc.get_traced_memory()[1] < 8 * MIB
    finally:
        tracemalloc.stop()


def test_zip_of_too_many_members_is_refused_before_they_are_listed(
    tmp_path: Path, target: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(members, "MEMBERS_MAX", 3)

    def fill(zip_file: zipfile.ZipFile) -> None:
        for number in range(4):
            zip_file.writestr(f"file{number}", "abc")

    with pytest.raises(BadArchive, match="more than 3 members"):
        unpack(zipped(tmp_path, fill), str(target), MIB)
    assert not list(target.iterdir())


def test_zip_with_a_method_that_unzip_lacks_is_refused(tmp_path: Path, target: Path) -> None:
    def fill(zip_file: zipfile.ZipFile) -> None:
        zip_file.writestr("a", "abc", zipfile.ZIP_LZMA)

    with pytest.raises(BadArchive, match="a compression other than deflate"):
        unpack(zipped(tmp_path, fill), str(target), MIB)


def test_archive_that_is_packed_to_fill_disks_is_refused(tmp_path: Path, target: Path) -> None:
    def fill(archive: zipfile.ZipFile) -> None:
        for name in ("a", "b"):
            with archive.open(name, "w") as file:
                for _ in range(40):
                    file.write(bytes(MIB))

    path = zipped(tmp_path, fill, zipfile.ZIP_DEFLATED)
    with pytest.raises(BadArchive, match="more than 200 times its size"):
        unpack(path, str(target), 1 << 30)
