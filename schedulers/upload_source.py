"""Read a local file or folder for an upload. A folder becomes a reproducible tar archive."""

import io
import os
import stat
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from protocol.model.stored_content import ALTERNATIVES, ENTRIES_MAX, UPLOAD_BYTES_MAX


class UploadError(ValueError):
    """A file or folder cannot be uploaded. The message names the cause and the remedy."""


@dataclass(frozen=True, slots=True)
class Source:
    """The bytes to upload."""

    content: bytes
    is_archive: bool = False
    is_executable: bool = False


def read_source(path: Path) -> Source:
    """Read a file or pack a folder. The size is checked before any file is read.

    Raises: UploadError.
    """
    try:
        status = path.stat()
        if stat.S_ISDIR(status.st_mode):
            source = Source(_pack(path), is_archive=True)
        elif stat.S_ISREG(status.st_mode):
            _check_size(path, status.st_size)
            with path.open("rb") as file:
                content = file.read(UPLOAD_BYTES_MAX + 1)
            source = Source(content, is_executable=bool(status.st_mode & stat.S_IXUSR))
        else:
            raise UploadError(f"cannot upload {path}: it is neither a regular file nor a folder")
    except OSError as error:
        reason = error.strerror or str(error)
        raise UploadError(f"cannot upload {error.filename or path}: {reason}") from None
    _check_size(path, len(source.content))
    return source


def _check_size(path: Path, size_bytes: int) -> None:
    if size_bytes > UPLOAD_BYTES_MAX:
        limit = f"{UPLOAD_BYTES_MAX >> 20} MiB"
        raise UploadError(f"cannot upload {path}: it has more than {limit}; {ALTERNATIVES}")


def _pack(folder: Path) -> bytes:
    """Return an archive that depends only on names, contents, links and executable bits."""
    members, size_bytes = [], 0
    for member in _list_members(folder):
        members.append(member)
        size_bytes += tarfile.BLOCKSIZE + member.size
        _check_size(folder, size_bytes)
        if len(members) > ENTRIES_MAX:
            text = f"it has more than {ENTRIES_MAX} entries; {ALTERNATIVES}"
            raise UploadError(f"cannot upload {folder}: {text}")
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for member in sorted(members, key=lambda each: os.fsencode(each.name)):
            if member.isreg():
                with (folder / member.name).open("rb") as file:
                    archive.addfile(member, file)
            else:
                archive.addfile(member)
    return packed.getvalue()


def _list_members(folder: Path) -> Iterator[tarfile.TarInfo]:
    """Yield a header for each entry below the folder. Sockets, pipes and devices are skipped."""
    pending = [""]
    while pending:
        parent = pending.pop()
        with os.scandir(folder / parent) as entries:
            for entry in entries:
                member = tarfile.TarInfo(os.path.join(parent, entry.name))
                status = entry.stat(follow_symlinks=False)
                if entry.is_symlink():
                    member.type, member.linkname = tarfile.SYMTYPE, _read_link(folder, member.name)
                elif entry.is_dir():
                    member.type, member.mode = tarfile.DIRTYPE, 0o755
                    pending.append(member.name)
                elif entry.is_file():
                    member.size = status.st_size
                    member.mode = 0o755 if status.st_mode & stat.S_IXUSR else 0o644
                else:
                    continue
                yield member


def _read_link(folder: Path, name: str) -> str:
    target = os.readlink(folder / name)
    resolved = os.path.normpath(os.path.join(os.path.dirname(name), target))
    if os.path.isabs(target) or resolved.split("/")[0] == "..":
        raise UploadError(
            f"cannot upload {folder}: the link {name} points to {target}; "
            "replace it with a copy, or with a relative link inside the folder"
        )
    return target
