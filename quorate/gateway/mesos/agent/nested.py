"""Launch, signal, await and remove nested containers, which are native exec sessions."""

import asyncio
import shlex
import signal

from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response

from protocol.messages.operator import ExecInTask, StreamInput, TaskView
from protocol.transport.agent_client import request_for
from quorate.gateway.mesos.agent.call import AgentCall
from quorate.gateway.mesos.agent.session import Session
from quorate.gateway.mesos.agent.session_table import read_path
from quorate.gateway.mesos.router import not_implemented
from quorate.gateway.mesos.translation.commands import (
    list_variables,
    read_arguments,
    read_environment,
)
from quorate.gateway.mesos.translation.statuses import container_id_of
from quorate.gateway.mesos.wire.codec import JSON, PROTOBUF, RECORDIO, Message
from quorate.gateway.mesos.wire.negotiation import accepted_type, arguments_of
from quorate.gateway.mesos.wire.streams import RecordStream, wait_for_disconnect
from schedulers.sdk.http.errors import HttpError

DETAIL_CHARS_MAX = 200  # The part of a command that the audit trail records.
WINDOW_MAX = 0xFFFF  # Rows or columns.
HEARTBEAT_S = 30
HEARTBEAT = {
    "type": "CONTROL",
    "control": {
        "type": "HEARTBEAT",
        "heartbeat": {"interval": {"nanoseconds": HEARTBEAT_S * 10**9}},
    },
}


async def launch_session(call: AgentCall, message: Message) -> Response:
    """Stream the output of a command that lasts as long as the response does."""
    output = open_output(call.request)
    session = await _launch(call, message)
    session.add_output(output)
    output.on_end(session.close)
    return output


async def launch(call: AgentCall, message: Message) -> Response:
    """Start a command. Its output is discarded unless a client attaches to it."""
    await _launch(call, message)
    return Response()


async def wait(call: AgentCall, message: Message) -> Message:
    session = _find(call, message)
    ending = asyncio.ensure_future(session.ended.wait())
    leaving = asyncio.ensure_future(wait_for_disconnect(call.request.receive))
    try:
        await asyncio.wait([ending, leaving], return_when=asyncio.FIRST_COMPLETED)
    finally:
        ending.cancel()
        leaving.cancel()
    if not session.ended.is_set():
        raise ClientDisconnect
    return {"exit_status": session.wait_status}


async def kill(call: AgentCall, message: Message) -> Response:
    number = arguments_of(message).get("signal", signal.SIGKILL)
    if not 0 < number < signal.NSIG:
        raise HttpError(400, f"expected a number from 1 to {signal.NSIG - 1}", field="signal")
    _find(call, message).send(StreamInput(signal=int(number)))
    return Response()


async def remove(call: AgentCall, message: Message) -> Response:
    path = read_path(arguments_of(message)["container_id"])
    _require_nested(message)
    if path in call.gateway.sessions.running_paths(call.principal):
        raise HttpError(409, f"container {'.'.join(path)} is still running; kill it first")
    call.gateway.sessions.remove(call.principal, path)
    return Response()


def open_output(request: Request) -> RecordStream:
    """Return a stream of ProcessIO records in the encoding that the request accepts."""
    record_type = accepted_type(request.headers, (JSON, PROTOBUF, RECORDIO))
    headers = {}
    if record_type == RECORDIO:
        record_type = accepted_type(request.headers, name="Message-Accept")
        headers = {"content-type": RECORDIO, "message-content-type": record_type}
    return RecordStream(
        record_type,
        "agent.ProcessIO",
        heartbeat=HEARTBEAT,
        heartbeat_s=HEARTBEAT_S,
        headers=headers,
    )


def read_window(tty_info: Message) -> tuple[int, int]:
    """Return the rows and columns, which are 0 if the size is not given."""
    size = tty_info.get("window_size", {})
    return min(size.get("rows", 0), WINDOW_MAX), min(size.get("columns", 0), WINDOW_MAX)


async def find_container(call: AgentCall, container_id: str) -> TaskView:
    """Return the running task or executor that has this container. Raises: HttpError."""
    tasks = await call.list_tasks()
    named = (each for each in tasks if container_id_of(each.status.launch) == container_id)
    task = next(named, None)
    if task is not None and (executor := task.description.execution.executor):
        key = (task.status.framework_id, executor)
        own = (each for each in tasks if (each.status.framework_id, each.status.task_id) == key)
        task = next(own, None)
    if task is None:
        raise HttpError(404, f"container {container_id} is not running on this agent")
    return task


async def _launch(call: AgentCall, message: Message) -> Session:
    arguments = _require_nested(message)
    path, sessions = read_path(arguments["container_id"]), call.gateway.sessions
    task = await find_container(call, path[0])
    request = _read_command(message["type"], arguments, task)
    grant = request_for(task, "exec", shlex.join(request.command)[:DETAIL_CHARS_MAX])
    session = Session(call.principal)
    sessions.add(path, session)
    try:
        await session.start(await call.connect_to_agent(grant), request)
    except BaseException:
        sessions.remove(call.principal, path)
        session.ended.set()
        raise
    return session


def _read_command(call_type: str, arguments: Message, task: TaskView) -> ExecInTask:
    command, container = arguments.get("command", {}), arguments.get("container", {})
    refused: list[str] = [name for name in ("resources", "limits") if name in arguments]
    refused += [name for name in container if container[name] and name not in ("type", "tty_info")]
    refused += ["uris"] * ("uris" in command)
    refused += ["user"] * (command.get("user", "") not in ("", task.description.user))
    if refused:
        reason = "a nested container shares the container and the user of its task"
        raise not_implemented(f"{call_type} with `{refused[0]}`", reason)
    if not command.get("value"):
        raise HttpError(400, "this field is required", field="command.value")
    try:
        environment = read_environment(command)
    except ValueError as error:
        raise HttpError(400, str(error), field="command.environment") from None
    words = read_arguments(command)
    if any("\0" in each for each in (*words, *environment, *environment.values())):
        raise HttpError(400, "a command and its environment cannot contain a NUL character")
    if any(not name or "=" in name for name in environment):
        raise HttpError(400, "a variable needs a name without `=`", field="command.environment")
    rows, columns = read_window(container.get("tty_info", {}))
    return ExecInTask(
        framework_id=task.status.framework_id,
        task_id=task.status.task_id,
        command=words,
        has_terminal="tty_info" in container,
        terminal="xterm" if "tty_info" in container else "",
        rows=rows,
        columns=columns,
        environment=list_variables(environment),
    )


def _find(call: AgentCall, message: Message) -> Session:
    path = read_path(_require_nested(message)["container_id"])
    return call.gateway.sessions.find(call.principal, path)


def _require_nested(message: Message) -> Message:
    """Return the call's arguments. Raises: HttpError if its container has no parent."""
    arguments = arguments_of(message)
    if "parent" in arguments["container_id"]:
        return arguments
    if "NESTED" in message["type"]:
        raise HttpError(400, "this field is required", field="container_id.parent")
    reason = "only frameworks launch and kill top-level containers"
    raise not_implemented(f"{message['type']} without a parent container", reason)
