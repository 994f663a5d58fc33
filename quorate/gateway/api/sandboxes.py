"""Read a task's usage and its sandbox files from its agent."""

from collections.abc import AsyncIterator
from dataclasses import asdict, replace
from itertools import pairwise
from urllib.parse import quote

from starlette.responses import Response, StreamingResponse

from master.core.views.listings import view_task
from protocol.messages.operator import FileChunk, FileList, ListFiles, ListUsage, ReadFile, Usages
from protocol.messages.values import ContainerUsage
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import send_over
from quorate.gateway.api.tasks import find_task
from quorate.gateway.call import Call, Json
from schedulers.sdk.http.errors import HttpError

CHUNK_BYTES = 256 << 10
TAIL_BYTES = 64 << 10  # A reader without an offset starts this far before the end.
BACKLOG_BYTES_MAX = 1 << 20  # A reader that is further behind skips to the end.


async def show_usage(call: Call) -> Json:
    """Return the samples that the agent keeps, each with the CPU use since the one before."""
    agent = await _connect(call, "view")
    request = ListUsage(framework_id=call.text("framework"), task_id=call.text("task"))
    usages = (await send_over(agent, request, Usages)).usages
    return {"samples": [_sample(*pair) for each in usages[:1] for pair in pairwise(each.samples)]}


async def list_files(call: Call) -> Json:
    request = ListFiles(
        framework_id=call.text("framework"),
        task_id=call.text("task"),
        path=call.text("path"),
        after=call.text("after"),
    )
    listed = await send_over(await _connect(call, "logs"), request, FileList)
    return {"files": list(map(asdict, listed.files)), "is_more": listed.is_more}


async def read_file(call: Call) -> Json:
    """Return the chunk at `offset`, or the end of the file. The content is in base64."""
    agent, request, offset = (
        await _connect(call, "logs"),
        _read_request(call),
        call.number("offset"),
    )
    size = (await send_over(agent, replace(request, length=1), FileChunk)).size_bytes
    if not call.text("offset") or not 0 <= size - offset <= BACKLOG_BYTES_MAX:
        offset = max(0, size - TAIL_BYTES)
    chunk = await send_over(agent, replace(request, offset=offset), FileChunk)
    end = _end_of(chunk, offset)
    return {
        "content": chunk.content,
        "start": end - len(chunk.content),
        "next": end,
        "size_bytes": chunk.size_bytes,
        "is_final": chunk.is_final,
    }


async def download_file(call: Call) -> Response:
    """Stream a file up to its present size, as an attachment that no browser interprets."""
    agent, request = await _connect(call, "logs"), _read_request(call)
    first = await send_over(agent, request, FileChunk)

    async def chunks() -> AsyncIterator[bytes]:
        chunk, offset = first, 0
        while True:
            yield chunk.content
            end = _end_of(chunk, offset)
            if end == offset or end >= first.size_bytes:
                return
            offset = end
            client = await _connect(call, "logs")  # This keeps the connection from expiring.
            chunk = await send_over(client, replace(request, offset=offset), FileChunk)

    name = quote(request.file.rpartition("/")[2], safe="")
    headers = {"content-disposition": f"attachment; filename*=UTF-8''{name}"}
    return StreamingResponse(chunks(), headers=headers, media_type="application/octet-stream")


async def _connect(call: Call, action: str) -> OperatorClient:
    state = call.gateway.mirror.state
    task = find_task(call, state)
    call.require(action, task.role)  # A pooled grant may be older than a revocation.
    agent = state.agents.get(task.agent_id)
    if agent is None or agent.is_unreachable:
        raise HttpError(503, f"the task's agent {task.agent_id} is unreachable or was removed")
    return await call.gateway.connections.agent(call.principal, view_task(state, task), action)


def _read_request(call: Call) -> ReadFile:
    return ReadFile(
        framework_id=call.text("framework"),
        task_id=call.text("task"),
        file=call.required("file"),
        length=CHUNK_BYTES,
    )


def _end_of(chunk: FileChunk, offset: int) -> int:
    return max(chunk.next, offset + len(chunk.content))


def _sample(before: ContainerUsage, after: ContainerUsage) -> Json:
    elapsed_ns, cpu_ns = after.stamp_ns - before.stamp_ns, after.cpu_ns - before.cpu_ns
    return {
        "stamp_ns": after.stamp_ns,
        "cpus_milli": 1000 * cpu_ns / elapsed_ns if elapsed_ns > 0 and cpu_ns >= 0 else None,
        "mem_bytes": after.working_set_bytes or after.memory_bytes,  # Older agents lack the first.
    }
