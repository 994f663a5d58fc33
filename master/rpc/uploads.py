"""Takes operators' uploads, and serves stored content to the agents whose tasks name it."""

from collections.abc import Callable
from dataclasses import replace

from master.core.machine import Command
from master.core.state import State
from master.core.uploads.changes import StoreChunk
from master.core.uploads.records import find_content
from master.rpc.sessions import Connection
from protocol.codecs.agent import encode_agent_message
from protocol.codecs.operator import encode_operator_message
from protocol.errors import QuorateError
from protocol.messages.agent import ContentFetched, FetchContent
from protocol.messages.operator import Failed, OperatorMessage, UploadContent, UploadProgress
from protocol.model.ids import AgentId, task_key
from protocol.model.stored_content import CHUNK_BYTES
from protocol.support.decision import Refused
from rlog.admin.handlers import failed
from rlog.apply.replies import Submit, reason_of

REQUEST_BYTES = 512  # The size of a request without its data.


class UploadService:
    """`applied` returns this master's latest state."""

    def __init__(self, submit: Submit[Command], applied: Callable[[], State]) -> None:
        self._submit, self._applied = submit, applied

    def store(self, peer: Connection, request: UploadContent) -> None:
        """Submit a chunk, which the core authorizes, and answer when it is committed."""
        call = request.call

        def answer(outcome: UploadProgress | Refused | QuorateError) -> None:
            reply: OperatorMessage
            if isinstance(outcome, Refused):
                reply = Failed(call, *reason_of(outcome))
            else:
                reply = failed(call, outcome) if isinstance(outcome, QuorateError) else outcome
            peer.send(encode_operator_message(reply))

        self._submit(StoreChunk(peer.principal, request), answer, REQUEST_BYTES + len(request.data))

    def fetch(self, peer: Connection, agent: AgentId, request: FetchContent, epoch: int) -> None:
        """Send one chunk. Content never changes, so the read needs no barrier."""
        if peer.is_writable:  # The agent repeats the request otherwise.
            peer.send(encode_agent_message(read_chunk(self._applied(), agent, request)), epoch)


def read_chunk(state: State, agent: AgentId, request: FetchContent) -> ContentFetched:
    """Return the chunk if the launch is active on this agent and names the content."""
    answer = ContentFetched(request.launch, request.digest, request.offset)
    task = state.tasks.get(task_key(request.framework_id, request.task_id))
    if (
        task is None
        or task.is_ended
        or (task.agent_id, task.launch) != (agent, request.launch)
        or all(each.digest != request.digest for each in task.description.container.files)
    ):
        return replace(answer, error="the masters know no such task on this agent")
    content = find_content(state.uploads, task.role, request.digest)
    if content is None:
        text = f"the masters store no content {request.digest} for role {task.role}"
        return replace(answer, error=f"{text}; submit the workload again from its local files")
    index, rest = divmod(request.offset, CHUNK_BYTES)
    if rest or index >= len(content.chunks):
        return replace(answer, error=f"no chunk starts at offset {request.offset}")
    return replace(answer, data=content.chunks[index], size_bytes=content.size_bytes)
