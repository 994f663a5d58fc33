"""Turn a local file or folder into a file of a task."""

from pathlib import Path

from protocol.transport.operator_client import OperatorClient
from schedulers.sdk.task_fields import File
from schedulers.upload_source import Source, UploadError, read_source

__all__ = ["UploadError", "upload"]

# The greatest number of files, each of this size, still fits in a task's description.
INLINE_BYTES_MAX = 3 << 10


async def upload(client: OperatorClient, role: str, source: Path, path: str) -> File:
    """Return the `File` that gives a task of this role the local file or folder at `path`.

    Raises: UploadError, a ValueError.
    """
    local = read_source(source)
    if (text := _inline_text(local)) is None:
        raise UploadError(f"cannot upload {source}: it is not a text file of at most 3 KiB")
    return File(path, content=text, mode="0755" if local.is_executable else "")


def _inline_text(source: Source) -> str | None:
    if source.is_archive or len(source.content) > INLINE_BYTES_MAX or b"\0" in source.content:
        return None
    try:
        return source.content.decode()
    except UnicodeDecodeError:
        return None
