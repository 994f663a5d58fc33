"""The agent's operator API: sandbox files, usage, `exec` and `attach`."""

import asyncio
from collections.abc import Callable

import structlog

from agent.containerizer.container import EXITS_OF_STEPS
from agent.containerizer.exec_helper import ExecRequest
from agent.containerizer.interface import Containerizer, ExecHandle, LaunchFailed
from agent.core.state import State
from agent.rpc.exec_session import Onlooker
from agent.rpc.sandbox_files import Files
from agent.usage.series import Series
from agent.usage.statistics import answer_usage
from protocol.codecs.operator import decode_operator_message, encode_operator_message
from protocol.errors import Unavailable
from protocol.messages.link import Leader
from protocol.messages.operator import (
    AttachToTask,
    ExecInTask,
    Failed,
    ListFiles,
    ListUsage,
    OperatorMessage,
    ReadFile,
    StreamEnded,
    StreamInput,
)
from protocol.model.ids import task_key
from protocol.transport.connection import Peer

log = structlog.get_logger()

ONLOOKERS_MAX = 256  # Each session costs two processes and several file descriptors.


class Operators:
    """Handles operator connections to the agent's own server."""

    def __init__(
        self,
        files: Files,
        containerizer: Containerizer,
        state: Callable[[], State],
        series: Series,
    ) -> None:
        self._files = files
        self._containerizer = containerizer
        self._state = state
        self._series = series
        self._onlookers: dict[tuple[Peer, int], Onlooker | None] = {}  # None while starting.
        self._beginnings: set[asyncio.Task[None]] = set()

    def connected(self, peer: Peer) -> None:
        """Do nothing. The operator sends the first request."""

    def disconnected(self, peer: Peer, reason: str) -> None:
        """Close the connection's exec sessions. Replies to its pending reads are dropped."""
        for onlooker in [each for each in self._onlookers.values() if each and each.peer is peer]:
            onlooker.close()

    def leader_changed(self, peer: Peer, leader: Leader) -> None:
        """Do nothing. Operators do not announce leaders."""

    def received(self, peer: Peer, payload: bytes, epoch: int) -> None:
        """Handle one request.

        Raises: Malformed.
        """
        request = decode_operator_message(payload)
        match request:
            case ReadFile() | ListFiles():
                self._files.read(peer, request)
            case ListUsage():
                _answer(peer, answer_usage(self._state(), self._series, request))
            case ExecInTask() | AttachToTask():
                self._join(peer, request)
            case StreamInput():
                onlooker = self._onlookers.get((peer, request.call))
                if onlooker is not None:  # Input for an ended session is dropped.
                    onlooker.take(request)
            case _:
                text = f"an agent does not support {type(request).__name__}"
                _answer(peer, Failed(request.call, "UNSUPPORTED", text))

    def stop(self) -> None:
        """Close all exec sessions."""
        for beginning in tuple(self._beginnings):
            beginning.cancel()
        for onlooker in [each for each in self._onlookers.values() if each]:
            onlooker.close()

    def _join(self, peer: Peer, request: ExecInTask | AttachToTask) -> None:
        launch = self._state().live.get(task_key(request.framework_id, request.task_id), 0)
        if not launch:
            text = f"task {request.task_id} of {request.framework_id} is not running on this agent"
            _answer(peer, Failed(request.call, "UNKNOWN_TASK", text))
        elif len(self._onlookers) >= ONLOOKERS_MAX:
            text = f"the agent has reached its limit of {ONLOOKERS_MAX} exec sessions"
            _answer(peer, Failed(request.call, "TOO_MANY", text))
        elif (peer, request.call) not in self._onlookers:
            log.info(
                "exec session started",
                principal=peer.principal,
                operator=peer.name,
                task=request.task_id,
                launch=launch,
                command=request.command if isinstance(request, ExecInTask) else "(attach)",
            )
            self._onlookers[peer, request.call] = None
            beginning = asyncio.get_running_loop().create_task(self._begin(peer, request, launch))
            self._beginnings.add(beginning)
            beginning.add_done_callback(self._beginnings.discard)

    async def _enter(
        self, request: ExecInTask | AttachToTask, launch: int
    ) -> ExecHandle | LaunchFailed:
        if isinstance(request, AttachToTask):
            return await self._containerizer.attach(str(launch))
        environment = {"TERM": request.terminal} if request.terminal else {}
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
            visit = await self._enter(request, launch)
        except Unavailable as error:
            visit = LaunchFailed("launcher", str(error))
        except BaseException:
            del self._onlookers[key]
            raise
        if isinstance(visit, LaunchFailed):
            del self._onlookers[key]
            exit_code = EXITS_OF_STEPS.get(visit.step, 0)
            if exit_code:
                _answer(peer, StreamEnded(request.call, exit_code, text=visit.text))
            else:
                _answer(peer, Failed(request.call, "NOT_BEGUN", f"{visit.step}: {visit.text}"))
        elif not peer.is_open:
            del self._onlookers[key]
            visit.close()
        else:
            self._onlookers[key] = Onlooker(peer, request.call, visit, self._forget)

    def _forget(self, onlooker: Onlooker) -> None:
        self._onlookers.pop((onlooker.peer, onlooker.call), None)


def _answer(peer: Peer, message: OperatorMessage) -> None:
    peer.send(encode_operator_message(message))
