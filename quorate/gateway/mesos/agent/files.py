"""Browse, read and download sandbox files, for `/files/*`, LIST_FILES and READ_FILE."""

import contextlib
import grp
import mimetypes
import pwd
import re
import stat
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from starlette.responses import Response, StreamingResponse

from protocol.messages.operator import FileChunk, FileList, FileView, ListFiles, ReadFile, TaskView
from protocol.model.ids import check_id
from quorate.cli.target import RefusedError
from quorate.gateway.mesos.agent.call import AgentCall
from quorate.gateway.mesos.agent.inventory import list_executors
from quorate.gateway.mesos.translation.statuses import container_id_of
from quorate.gateway.mesos.translation.tasks import task_id_of
from quorate.gateway.mesos.translation.values import SECOND_NS, write_bytes
from quorate.gateway.mesos.wire.codec import Message
from quorate.gateway.mesos.wire.negotiation import arguments_of
from schedulers.sdk.http.errors import HttpError

READ_BYTES_MAX = 64 << 10
ENTRIES_MAX = 100_000
END = 1 << 62  # An offset beyond the end of every file.
PATH_CHARS_MAX = 4096
FILE_TYPES = {"file": stat.S_IFREG, "directory": stat.S_IFDIR, "link": stat.S_IFLNK}
_SANDBOX_PATH = re.compile(r"/([^/]+)/([^/]+)\.([0-9]{1,18})(?:/(.*))?", re.DOTALL)
_VIRTUAL_PATH = re.compile(r"/frameworks/([^/]+)/executors/(.+?)/runs/([^/]+)(?:/(.*))?", re.DOTALL)
_INTEGER = re.compile(r"-?[0-9]{1,18}")


@dataclass(frozen=True, slots=True)
class _Location:
    call: AgentCall
    task: TaskView
    path: str  # As the client gave it.
    inside: str  # Relative to the sandbox.

    async def read(self, offset: int, length: int = 0) -> FileChunk:
        """A length of 0 selects the agent's maximum."""
        ids = (self.task.status.framework_id, self.task.status.task_id)
        request = ReadFile(0, *ids, file=self.inside, offset=offset, length=length)
        with _translating_refusals():
            return await self.call.ask_sandbox(self.task, request, FileChunk)

    async def list(self) -> list[FileView]:
        ids = (self.task.status.framework_id, self.task.status.task_id)
        files: list[FileView] = []
        while len(files) < ENTRIES_MAX:
            request = ListFiles(0, *ids, path=self.inside, after=files[-1].name if files else "")
            with _translating_refusals():
                page = await self.call.ask_sandbox(self.task, request, FileList)
            files += page.files
            if not page.is_more:
                return files
        raise HttpError(400, f"the directory has more than {ENTRIES_MAX} entries")


async def list_sandboxes(call: AgentCall) -> dict[str, str]:
    """Map each path that names a visible sandbox to its directory, for `/files/debug`."""
    directories = {}
    for executor in await list_executors(call, is_all=True):
        status = executor.view.status
        directory = call.gateway.paths.sandbox(status.framework_id, status.task_id, status.launch)
        runs = f"/frameworks/{status.framework_id}/executors/{executor.id}/runs"
        for path in (f"{runs}/{executor.container_id}", f"{runs}/latest", str(directory)):
            directories[path] = str(directory)
    return directories


async def browse(call: AgentCall) -> list[Message]:
    location = await _locate(call, call.request.query_params.get("path", ""))
    return [
        _describe(location, each)
        | {"mode": stat.filemode(_mode_of(each)), "mtime": each.modified_ns // SECOND_NS}
        for each in await location.list()
    ]


async def read(call: AgentCall) -> Message:
    """Without an offset, or with -1, the answer's offset is the size of the file."""
    offset, length = _parameter(call, "offset"), _parameter(call, "length")
    location = await _locate(call, call.request.query_params.get("path", ""))
    content, start, _ = await _read_range(location, END if offset < 0 else offset, length)
    return {"data": content.decode(errors="replace"), "offset": start}


async def download(call: AgentCall) -> Response:
    location = await _locate(call, call.request.query_params.get("path", ""))
    first = await location.read(0)

    async def read_chunks() -> AsyncIterator[bytes]:
        chunk = first
        yield chunk.content
        while chunk.next < min(first.size_bytes, chunk.size_bytes):
            chunk = await location.read(chunk.next)
            yield chunk.content

    name = location.inside.rpartition("/")[2]
    headers = {
        "content-disposition": f"attachment; filename*=UTF-8''{quote(name, safe='')}",
        "content-security-policy": "sandbox",
    }
    media_type, compression = mimetypes.guess_type(name)
    media_type = media_type if media_type and not compression else "application/octet-stream"
    return StreamingResponse(read_chunks(), headers=headers, media_type=media_type)


async def list_files(call: AgentCall, message: Message) -> Message:
    location = await _locate(call, arguments_of(message)["path"])
    infos = [
        _describe(location, each)
        | {"mode": _mode_of(each), "mtime": {"nanoseconds": each.modified_ns}}
        for each in await location.list()
    ]
    return {"file_infos": infos}


async def read_file(call: AgentCall, message: Message) -> Message:
    arguments = arguments_of(message)
    location = await _locate(call, arguments["path"])
    offset, length = min(arguments["offset"], END), arguments.get("length", -1)
    content, _, size = await _read_range(location, offset, length)
    return {"size": size, "data": write_bytes(content)}


async def _read_range(location: _Location, offset: int, length: int) -> tuple[bytes, int, int]:
    """Return the content, its offset and the file's size. Trimmed output moves the offset on."""
    length = READ_BYTES_MAX if length < 0 else min(length, READ_BYTES_MAX)
    chunk = await location.read(offset, length or 1)
    return chunk.content[:length], chunk.next - len(chunk.content), chunk.size_bytes


async def _locate(call: AgentCall, path: str) -> _Location:
    """Find the sandbox of a path, which begins with an executor's directory or its virtual path."""
    if not 0 < len(path) <= PATH_CHARS_MAX:
        raise HttpError(400, f"expected 1 to {PATH_CHARS_MAX} characters", field="path")
    path = "/" + "/".join(filter(None, path.split("/")))
    top = str(call.gateway.paths.sandboxes)
    tasks: list[TaskView] = []
    if path.startswith(top) and (match := _SANDBOX_PATH.fullmatch(path, len(top))):
        if not (check_id(match[1]) or check_id(match[2])):
            tasks = await call.list_tasks(framework_id=match[1], task_id=match[2])
        # The agent reads only the sandbox of a task's latest launch.
        tasks = [each for each in tasks[-1:] if each.status.launch == int(match[3])]
    elif (match := _VIRTUAL_PATH.fullmatch(path)) and not check_id(match[1]):
        tasks = [
            each
            for each in await call.list_tasks(is_all=True, framework_id=match[1])
            if not each.description.execution.executor
            and task_id_of(each.description) == match[2]
            and match[3] in ("latest", container_id_of(each.status.launch))
        ]
    if match is None or not tasks:
        raise HttpError(404, f"{path} is not in the sandbox of a known task; `/state` lists them")
    return _Location(call, tasks[-1], path, match[4] or "")


@contextlib.contextmanager
def _translating_refusals() -> Iterator[None]:
    try:
        yield
    except RefusedError as error:
        if error.reason == "BAD_FILE":
            raise HttpError(400, str(error)) from None
        raise


def _parameter(call: AgentCall, name: str) -> int:
    text = call.request.query_params.get(name) or "-1"
    if not _INTEGER.fullmatch(text) or int(text) < -1:
        raise HttpError(400, "expected -1 or a whole number that is not negative", field=name)
    return int(text)


def _describe(location: _Location, file: FileView) -> Message:
    return {
        "path": f"{location.path}/{file.name}",
        "nlink": file.links,
        "size": file.size_bytes,
        "uid": _name_of(pwd.getpwuid, file.uid),
        "gid": _name_of(grp.getgrgid, file.gid),
    }


def _mode_of(file: FileView) -> int:
    return FILE_TYPES.get(file.kind, 0) | file.mode


def _name_of(look_up: Callable[[int], Any], number: int) -> str:
    try:
        return str(look_up(number)[0])
    except KeyError:
        return str(number)
