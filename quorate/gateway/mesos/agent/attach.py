"""Attach to the input or the output of a nested container, or of a task that has a terminal."""

import asyncio
from collections.abc import AsyncIterator

from starlette.responses import Response

from protocol.messages.operator import AttachToTask, StreamInput
from protocol.transport.agent_client import request_for
from quorate.gateway.mesos.agent.call import AgentCall
from quorate.gateway.mesos.agent.nested import find_container, open_output, read_window
from quorate.gateway.mesos.agent.session import Session
from quorate.gateway.mesos.agent.session_table import read_path
from quorate.gateway.mesos.translation.values import read_bytes
from quorate.gateway.mesos.wire import codec
from quorate.gateway.mesos.wire.codec import Message
from quorate.gateway.mesos.wire.negotiation import arguments_of, content_type, require_type
from quorate.gateway.mesos.wire.recordio import read_records
from schedulers.sdk.http.bodies import BODY_S_MAX
from schedulers.sdk.http.errors import HttpError

INPUT_CALL = "ATTACH_CONTAINER_INPUT"
# Input is still read for this time after the command's exit, so that a client which is sending
# sees the end of the output before an error on its input connection.
LINGER_S = 2.0


async def attach_output(call: AgentCall, message: Message) -> Response:
    output = open_output(call.request)
    path = read_path(arguments_of(message)["container_id"])
    if path[1:]:
        session = call.gateway.sessions.find(call.principal, path)
    else:
        session = await _attach_to_task(call, path[0])
        output.on_end(session.close)
    session.add_output(output)
    return output


async def refuse_whole_body(call: AgentCall, message: Message) -> Response:
    raise HttpError(415, f"{INPUT_CALL} is a stream; send Content-Type: {codec.RECORDIO}")


async def attach_input(call: AgentCall) -> Response:
    """Serve a request whose body is a stream of calls. Its end does not close the input."""
    records = _read_input(call)
    try:
        async with asyncio.timeout(BODY_S_MAX):
            first = await anext(records, Message())
    except TimeoutError:
        raise HttpError(408, f"the first record did not arrive in {BODY_S_MAX:g} s") from None
    if first.get("type") != "CONTAINER_ID" or "container_id" not in first:
        raise HttpError(400, "the first record must have the type CONTAINER_ID and a container_id")
    path = read_path(first["container_id"])
    if not path[1:]:
        session = await _attach_to_task(call, path[0])
        try:
            await _copy_until_exit(records, session)
            await session.flush()
        finally:
            session.close()
        return Response()
    session = call.gateway.sessions.find(call.principal, path)
    if session.has_input:
        raise HttpError(409, f"another request is sending input to container {'.'.join(path)}")
    has_ended, session.has_input = session.ended.is_set(), True
    try:
        is_probe = await _copy_until_exit(records, session)
    finally:
        session.has_input = False
    if has_ended and is_probe:  # Clients recognize an ended container by this status.
        raise HttpError(500, f"container {'.'.join(path)} has ended")
    return Response()


async def _attach_to_task(call: AgentCall, container_id: str) -> Session:
    task = await find_container(call, container_id)
    request = AttachToTask(framework_id=task.status.framework_id, task_id=task.status.task_id)
    session = Session(call.principal)
    await session.start(await call.connect_to_agent(request_for(task, "exec", "attach")), request)
    return session


async def _read_input(call: AgentCall) -> AsyncIterator[Message]:
    media_type = content_type(call.request.headers, name="Message-Content-Type")
    async for record in read_records(call.request.stream()):
        message = require_type(codec.decode(record, media_type, "agent.Call"))
        if message["type"] != INPUT_CALL:
            raise HttpError(415, f"only {INPUT_CALL} can be streamed, not {message['type']}")
        yield arguments_of(message)


async def _copy_until_exit(records: AsyncIterator[Message], session: Session) -> bool:
    """Return whether the request has ended without any further record."""
    copying = asyncio.ensure_future(_copy(records, session))
    ending = asyncio.ensure_future(session.ended.wait())
    try:
        await asyncio.wait([copying, ending], return_when=asyncio.FIRST_COMPLETED)
        await asyncio.wait([copying], timeout=LINGER_S)
        return copying.done() and copying.result() == 0
    finally:
        copying.cancel()
        ending.cancel()


async def _copy(records: AsyncIterator[Message], session: Session) -> int:
    count = 0
    async for record in records:
        count += 1
        match record.get("process_io"):
            case {"type": "DATA", "data": {"type": "STDIN"} as data}:
                if content := read_bytes(data, "data"):
                    await session.write(content)
                else:
                    session.send(StreamInput(is_end=True))
            case {"type": "CONTROL", "control": {"type": "TTY_INFO", "tty_info": tty_info}}:
                rows, columns = read_window(tty_info)
                session.send(StreamInput(rows=rows, columns=columns))
            case {"type": "CONTROL", "control": {"type": "HEARTBEAT"}}:
                pass
            case _:
                raise HttpError(400, "expected a process_io with STDIN data, TTY_INFO or HEARTBEAT")
    return count
