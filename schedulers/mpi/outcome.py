"""Decides the exit status of an MPI job, and the message that explains a failure."""

from dataclasses import dataclass, field

from protocol.messages.values import TaskReason, TaskState, TaskStatus
from schedulers.ends import describe_end
from schedulers.mpi.job import Node
from schedulers.mpi.scripts import NOT_FOUND


@dataclass(frozen=True, slots=True)
class Failure:
    """The exit status of a failed job, and the reason."""

    status: int
    text: str


@dataclass(slots=True)
class Outcome:
    """Collects failures. One cause produces several, so the most specific kind is reported."""

    outside: list[Failure] = field(default_factory=list)  # Signals, lost agents and killed tasks.
    set_up: list[Failure] = field(default_factory=list)
    ranks: list[Failure] = field(default_factory=list)
    mpiexec: Failure | None = None  # Its status is 0 if mpiexec succeeded.
    daemons: list[Failure] = field(default_factory=list)

    @property
    def result(self) -> Failure:
        """The most specific failure, or status 0."""
        mpiexec = [self.mpiexec] if self.mpiexec else []
        found = (*self.outside, *self.set_up, *self.ranks, *mpiexec, *self.daemons)
        return found[0] if found else Failure(1, "the job ended without a result")

    def add_event(self, node: Node, kind: str, text: str) -> None:
        """Record an `error` or `failed` event of a node."""
        rank, _, status = text.partition(" ")
        if kind == "failed" and status in map(str, range(1, 256)):
            text = f"rank {rank} on {_name(node)} exited with status {status}"
            self.ranks.append(Failure(int(status), text))
        else:
            self.set_up.append(Failure(NOT_FOUND, f"on {_name(node)}, {text}"))

    def add_status(self, node: Node, status: TaskStatus, *, is_first: bool) -> None:
        """Record that a node's task ended or became unreachable.

        The scheduler's own kills are no failures, and neither is anything after a successful end.
        """
        has_succeeded = self.mpiexec is not None and not self.mpiexec.status
        if has_succeeded or status.reason == TaskReason.KILLED_BY_FRAMEWORK:
            return
        code = 128 + status.signal if status.signal else status.exit_code
        is_exit = status.reason == TaskReason.COMMAND_EXITED
        if status.state == TaskState.UNREACHABLE:
            self.outside.append(Failure(1, f"{_name(node)} was lost"))
        elif not is_exit:
            why = describe_end(status)
            text = f"task {node.task_id} on {_name(node)} is {status.state.name}: {why}"
            self.outside.append(Failure(code or 1, text))
        elif is_first:
            self.mpiexec = Failure(code, f"mpiexec exited with status {code}" if code else "")
        elif code:
            text = f"the MPI daemon on {_name(node)} exited with status {code}"
            self.daemons.append(Failure(code, text))


def _name(node: Node) -> str:
    return f"agent {node.agent_id} ({node.hostname})"
