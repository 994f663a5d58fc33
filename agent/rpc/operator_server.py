"""The agent's operator API: sandbox files, usage, `exec` and `attach`."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import replace

import structlog

from agent.containerizer.container import EXITS_OF_STEPS
from agent.containerizer.exec_request import ExecRequest
from agent.containerizer.interface import Containerizer, ExecHandle, LaunchFailed
from agent.core.state import State
from agent.rpc.exec_session import ExecStream
from agent.rpc.grant_verifier import BAD_GRANT, BAD_GRANT_TEXT, GrantVerifier
from agent.rpc.sandbox_files import SandboxFiles
from agent.usage.series import Series
from agent.usage.statistics import answer_usage
from agent.usage.summary import summarize
from protocol.codecs.operator import decode_operator_message, encode_operator_message
from protocol.errors import Unavailable
from protocol.messages.link import Leader
from protocol.messages.operator import (
    AttachToTask,
    Diagnose,
    Done,
    ExecInTask,
    Failed,
    ListFiles,
    ListUsage,
    OperatorMessage,
    ReadFile,
    StreamEnded,
    StreamInput,
    SummarizeAgent,
    TaskGrant,
    Usages,
)
from protocol.model.access import DENIED
from protocol.model.ids import task_key
from protocol.security.grants import Action
from protocol.transport.agent_client import GRANT_NEEDED
from protocol.transport.connection import Peer

log = structlog.get_logger()

EXEC_SESSIONS_MAX = 256  # Each session costs two processes and several file descriptors.
NO_AGENT_GRANT = "the connection has no current grant for `view` on this agent"

TaskRequest = ReadFile | ListFiles | ListUsage | ExecInTask | AttachToTask


class OperatorServer:
    """Handles operator connections to the agent's own server."""

    def __init__(
        self,
        files: SandboxFiles,
        containerizer: Containerizer,
        state: Callable[[], State],
        series: Series,
        grants: GrantVerifier | None = None,
    ) -> None:
        self.diagnose: Callable[[int], OperatorMessage] = lambda call: Failed(
            call, "UNSUPPORTED", "this agent does not check itself"
        )
        self.ended_by_state: Mapping[str, int] = {}
        self.is_registered: Callable[[], bool] = lambda: False
        self._grants = grants or GrantVerifier("")
        self._files = files
        self._containerizer = containerizer
        self._state = state
        self._series = series
        self._streams: dict[tuple[Peer, int], ExecStream | None] = {}  # None while starting.
        self._starting: set[asyncio.Task[None]] = set()

    def connected(self, peer: Peer) -> None:
        """Restrict a client that has authenticated with a grant."""
        assert peer.agreement is not None
        if peer.agreement.ticket:
            self._grants.connected(peer, peer.agreement.ticket)

    def disconnected(self, peer: Peer, reason: str) -> None:
        """Close the connection's exec sessions. Replies to its pending reads are dropped."""
        self._grants.disconnected(peer)
        for stream in [each for each in self._streams.values() if each and each.peer is peer]:
            stream.close()

    def leader_changed(self, peer: Peer, leader: Leader) -> None:
        """Do nothing. Operators do not announce leaders."""

    def received(self, peer: Peer, payload: bytes, epoch: int) -> None:
        """Handle one request.

        Raises: Malformed.
        """
        request = decode_operator_message(payload)
        match request:
            case ReadFile() | ListFiles():
                if (launch := self._authorize(peer, "logs", request)) is not None:
                    self._files.read(peer, request, launch)
            case ListUsage() if not request.task_id and self._grants.is_restricted(peer):
                _respond(peer, self._list_visible_usage(peer, request))
            case ListUsage():
                if self._authorize(peer, "view", request) is not None:
                    _respond(peer, answer_usage(self._state(), self._series, request))
            case ExecInTask() | AttachToTask():
                if self._authorize(peer, "exec", request) is not None:
                    self._join(peer, request)
            case TaskGrant():
                refusal = Failed(request.call, BAD_GRANT, BAD_GRANT_TEXT)
                _respond(peer, Done(request.call) if self._grants.add(peer, request) else refusal)
            case Diagnose():
                refused = self._require_full_view(peer, request.call)
                _respond(peer, refused or self.diagnose(request.call))
            case SummarizeAgent():
                refused = self._require_full_view(peer, request.call)
                _respond(peer, refused or self._summarize(request.call))
            case StreamInput():
                stream = self._streams.get((peer, request.call))
                if stream is not None:  # Input for an ended session is dropped.
                    stream.take(request)
            case _:
                text = f"an agent does not support {type(request).__name__}"
                _respond(peer, Failed(request.call, "UNSUPPORTED", text))

    def stop(self) -> None:
        """Close all exec sessions."""
        for task in tuple(self._starting):
            task.cancel()
        for stream in [each for each in self._streams.values() if each]:
            stream.close()

    def _authorize(self, peer: Peer, action: Action, request: TaskRequest) -> int | None:
        """Return the granted launch, or 0 for an unrestricted client, or refuse and return None."""
        if not self._grants.is_restricted(peer):
            return 0
        claims = self._grants.claims_for(peer, action, request.framework_id, request.task_id)
        live = self._state().live.get(task_key(request.framework_id, request.task_id), 0)
        # Another launch of the same task id may belong to another role.
        if claims is not None and claims.launch and live in (0, claims.launch):
            return claims.launch
        text = f"the connection has no current grant for `{action}` on task {request.task_id[:128]}"
        _respond(peer, Failed(request.call, GRANT_NEEDED, text))
        return None

    def _list_visible_usage(self, peer: Peer, request: ListUsage) -> Usages | Failed:
        """Return the next page that has a task in the granted roles."""
        claims = self._grants.claims_for(peer, "view")
        if claims is None:
            return Failed(request.call, GRANT_NEEDED, NO_AGENT_GRANT)
        state = self._state()
        while True:
            page = answer_usage(state, self._series, request)
            visible = tuple(
                each for each in page.usages if claims.covers_role(state.tasks[each.launch].role)
            )
            if visible or not page.is_more:
                return replace(page, usages=visible)
            request = replace(request, after=page.usages[-1].launch)

    def _summarize(self, call: int) -> OperatorMessage:
        is_registered = self.is_registered()
        return summarize(call, self._state(), self.ended_by_state, is_registered=is_registered)

    def _require_full_view(self, peer: Peer, call: int) -> Failed | None:
        if self._grants.is_restricted(peer):
            claims = self._grants.claims_for(peer, "view")
            if claims is None:
                return Failed(call, GRANT_NEEDED, NO_AGENT_GRANT)
            if "" not in claims.roles:
                text = f"{peer.principal} lacks the permission `view` in the whole cluster"
                return Failed(call, DENIED, text)
        return None

    def _join(self, peer: Peer, request: ExecInTask | AttachToTask) -> None:
        launch = self._state().live.get(task_key(request.framework_id, request.task_id), 0)
        if not launch:
            text = f"task {request.task_id} of {request.framework_id} is not running on this agent"
            _respond(peer, Failed(request.call, "UNKNOWN_TASK", text))
        elif len(self._streams) >= EXEC_SESSIONS_MAX:
            text = f"the agent has reached its limit of {EXEC_SESSIONS_MAX} exec sessions"
            _respond(peer, Failed(request.call, "TOO_MANY", text))
        elif (peer, request.call) not in self._streams:
            log.info(
                "exec session started",
                principal=peer.principal,
                operator=peer.name,
                task=request.task_id,
                launch=launch,
                command=request.command if isinstance(request, ExecInTask) else "(attach)",
            )
            self._streams[peer, request.call] = None
            task = asyncio.get_running_loop().create_task(self._begin(peer, request, launch))
            self._starting.add(task)
            task.add_done_callback(self._starting.discard)

    async def _enter(
        self, request: ExecInTask | AttachToTask, launch: int
    ) -> ExecHandle | LaunchFailed:
        if isinstance(request, AttachToTask):
            return await self._containerizer.attach(str(launch))
        environment = {"TERM": request.terminal} if request.terminal else {}
        environment |= {each.name: each.value for each in request.environment}
        entry = ExecRequest(
            argv=list(request.command),
            environment=environment,
            has_terminal=request.has_terminal,
            rows=request.rows,
            columns=request.columns,
        )
        return await self._containerizer.enter(str(launch), entry)

    async def _begin(self, peer: Peer, request: ExecInTask | AttachToTask, launch: int) -> None:
        key = (peer, request.call)
        try:
            handle = await self._enter(request, launch)
        except Unavailable as error:
            handle = LaunchFailed("launcher", str(error))
        except BaseException:
            del self._streams[key]
            raise
        if isinstance(handle, LaunchFailed):
            del self._streams[key]
            exit_code = EXITS_OF_STEPS.get(handle.step, 0)
            if exit_code:
                _respond(peer, StreamEnded(request.call, exit_code, text=handle.text))
            else:
                _respond(peer, Failed(request.call, "NOT_BEGUN", f"{handle.step}: {handle.text}"))
        elif not peer.is_open:
            del self._streams[key]
            handle.close()
        else:
            self._streams[key] = ExecStream(peer, request.call, handle, self._forget)

    def _forget(self, stream: ExecStream) -> None:
        self._streams.pop((stream.peer, stream.call), None)


def _respond(peer: Peer, message: OperatorMessage) -> None:
    peer.send(encode_operator_message(message))
