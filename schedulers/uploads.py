"""Turn a local file or folder into a file of a task, and send its content to the masters."""

from dataclasses import replace
from pathlib import Path

from protocol.errors import Denied, TimedOut
from protocol.messages.operator import Failed, UploadContent, UploadProgress
from protocol.model.access import DENIED
from protocol.model.stored_content import CHUNK_BYTES, digest_of_content
from protocol.transport.operator_client import OperatorClient
from schedulers.sdk.task_fields import File
from schedulers.upload_source import Source, UploadError, read_source

__all__ = ["UploadError", "describe_upload", "upload"]

# The greatest number of files, each of this size, still fits in a task's description.
INLINE_BYTES_MAX = 3 << 10
RESTARTS_MAX = 2  # The masters discard an upload if an earlier caller has sent a wrong chunk.


async def upload(client: OperatorClient, role: str, source: Path, path: str) -> File:
    """Return the `File` that gives a task of this role the local file or folder at `path`.

    A small text file is inline. Other content is sent unless the masters already have it. Use it in
    a task or a stored definition within ten minutes; later, it may make room for other uploads.

    Raises: UploadError, a ValueError; Denied without the permission `run` in the role; TimedOut.
    """
    local = read_source(source)
    file = _file_of(local, path)
    if file.digest:
        request = UploadContent(0, role, file.digest, len(local.content))
        await _send(client, request, local.content, source)
    return file


def describe_upload(source: Path, path: str) -> File:
    """Return the `File` that `upload` would return, and send nothing. Raises: UploadError."""
    return _file_of(read_source(source), path)


def _file_of(source: Source, path: str) -> File:
    mode = "0755" if source.is_executable else ""
    if (text := _inline_text(source)) is not None:
        return File(path, content=text, mode=mode)
    digest = digest_of_content(source.content)
    return File(path, digest=digest, is_archive=source.is_archive, mode=mode)


def _inline_text(source: Source) -> str | None:
    if source.is_archive or len(source.content) > INLINE_BYTES_MAX or b"\0" in source.content:
        return None
    try:
        return source.content.decode()
    except UnicodeDecodeError:
        return None


async def _send(
    client: OperatorClient, request: UploadContent, content: bytes, source: Path
) -> None:
    """Ask for the stored bytes, and send the rest."""
    offset, restarts = await _ask(client, request, source), 0
    while offset < len(content):
        chunk = replace(request, offset=offset, data=content[offset : offset + CHUNK_BYTES])
        offset = await _ask(client, chunk, source)
        restarts += offset <= chunk.offset
        if restarts > RESTARTS_MAX:
            text = "the masters keep discarding it, because another caller sends wrong chunks"
            raise UploadError(f"cannot upload {source}: {text}")


async def _ask(client: OperatorClient, request: UploadContent, source: Path) -> int:
    try:
        answer = await client.ask(request)
    except TimedOut as error:
        text = f"cannot upload {source}: {error} (masters of release 0.2.0 accept no uploads)"
        raise TimedOut(text) from None
    if isinstance(answer, UploadProgress):
        return answer.stored_bytes
    if isinstance(answer, Failed) and answer.reason == DENIED:
        raise Denied(answer.reason, f"cannot upload {source}: {answer.text}")
    reason = answer.text if isinstance(answer, Failed) else type(answer).__name__
    raise UploadError(f"cannot upload {source}: {reason}")
