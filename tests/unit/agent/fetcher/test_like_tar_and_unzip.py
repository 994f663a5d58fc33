"""Archives unpack to the same files as with GNU tar and unzip, which the tests also run."""

import os
import shutil
import stat
import struct
import subprocess
import tarfile
import zipfile

import pytest

from agent.fetcher.extract.client import Kind, unpack_in_worker
from agent.fetcher.transfer import Transfer
from tests.unit.agent.fetcher.test_archive import member, packed

MIB = 1 << 20
STAMP_S = 1_500_000_000


def describe(root):
    """Return the type, mode and content of each entry, and the time of each file."""
    found = {}
    for path in root.rglob("*"):
        status = path.lstat()
        content = os.readlink(path) if path.is_symlink() else None
        if stat.S_ISREG(status.st_mode):
            content = (path.read_bytes(), int(status.st_mtime), status.st_nlink)
        found[str(path.relative_to(root))] = (oct(status.st_mode), content)
    return found


def compare(tmp_path, archive, kind):
    """Unpack with the worker and with the tool, assert equal results and return the directory."""
    command = ("tar", "--no-same-permissions", "-xf") if kind is Kind.TAR else ("unzip", "-q")
    if not shutil.which(command[0]):
        pytest.skip(f"{command[0]} is not installed")
    ours, theirs = tmp_path / "ours", tmp_path / "theirs"
    ours.mkdir()
    theirs.mkdir()
    done = subprocess.run((*command, archive), cwd=theirs, umask=0o022, capture_output=True)
    assert done.returncode <= (kind is Kind.ZIP), done.stderr  # unzip exits with 1 after warnings.
    unpack_in_worker(kind, str(archive), str(ours), Transfer(1 << 30))
    assert describe(ours) == describe(theirs)
    return ours


@pytest.mark.parametrize(
    "options", [("--format=gnu", "-z", "--label=backup"), ("--format=posix", "-J")]
)
def test_archive_of_gnu_tar(tmp_path, options):
    source = tmp_path / "source"
    (source / "private").mkdir(0o700, parents=True)
    for name, mode in {"private/key": 0o400, "ä b": 0o664, "n" * 200: 0o755}.items():
        (source / name).write_text(name)
        (source / name).chmod(mode)
    with (source / "sparse").open("wb") as file:
        for number in range(8):
            file.seek(number * MIB)
            file.write(b"data")
        file.truncate(9 * MIB)
    os.mkfifo(source / "fifo")
    os.link(source / "ä b", source / "hard")
    (source / "link").symlink_to("private/key")
    for path in source.rglob("*"):
        os.utime(path, (STAMP_S, STAMP_S), follow_symlinks=False)
    archive = tmp_path / "archive"
    subprocess.run(("tar", *options, "--sparse", "-cf", archive, "-C", source, "."), check=True)
    ours = compare(tmp_path, archive, Kind.TAR)
    assert (ours / "private").stat().st_mtime == STAMP_S
    assert (ours / "sparse").stat().st_blocks * 512 < MIB


def test_absolute_names_and_members_below_a_symlink(tmp_path):
    entries = (
        member("/usr/lib/a"),
        member("lib", tarfile.SYMTYPE, "usr/lib"),
        member("lib/b"),
        member("hard", tarfile.LNKTYPE, "/usr/lib/a"),
    )
    for entry in entries:
        entry.mode = 0o755
    ours = compare(tmp_path, packed(tmp_path, *entries), Kind.TAR)
    assert sorted(os.listdir(ours / "usr/lib")) == ["a", "b"]


def test_zip_of_unix_and_windows_tools(tmp_path):
    archive = tmp_path / "a.zip"
    with zipfile.ZipFile(archive, "w") as out:
        for name, system, mode, method in (
            ("private/", 3, 0o040700, zipfile.ZIP_STORED),
            ("private/key", 3, 0o100400, zipfile.ZIP_DEFLATED),
            ("/absolute", 3, 0o100755, zipfile.ZIP_BZIP2),
            ("XX.txt", 3, 0o100644, zipfile.ZIP_STORED),
            ("windows\\file", 0, 0o100644, zipfile.ZIP_DEFLATED),
        ):
            entry = zipfile.ZipInfo(name)
            entry.create_system, entry.external_attr = system, mode << 16
            entry.extra = struct.pack("<HHBI", 0x5455, 5, 1, STAMP_S)
            out.writestr(entry, b"" if name.endswith("/") else b"content", method)
    archive.write_bytes(archive.read_bytes().replace(b"XX.txt", "ä.txt".encode()))
    ours = compare(tmp_path, archive, Kind.ZIP)
    assert (ours / "ä.txt").exists()
    assert (ours / "windows/file").stat().st_mtime == STAMP_S
