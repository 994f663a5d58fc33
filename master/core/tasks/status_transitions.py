"""Validates task state transitions and turns them into events, updates and acknowledgements."""

from dataclasses import dataclass, replace

from master.core.decision_builder import DecisionBuilder, put
from master.core.events import ResizeSettled, TaskUpdated
from master.core.records import Task
from master.core.reservations.expiry import is_over
from master.core.restore_offset import offset_of
from master.core.state import State
from master.core.tasks.agent_commands import acknowledgement_of
from master.core.tasks.back_pressure import is_backlogged, requires_every_status
from master.core.tasks.kill_causes import describe_kill
from master.core.tasks.retry_batches import schedule_update_batch
from master.core.tasks.waits import USAGE_VERSION
from master.core.timers import TimerKind
from protocol.messages.agent import Kill
from protocol.messages.values import TASK_TOTALS_UNSET, TaskReason, TaskState, TaskStatus
from protocol.model.description_size import estimate_texts_bytes
from protocol.model.ids import AgentId, TaskKey, task_key
from protocol.model.status_details import measure_details, without_details
from protocol.model.task import TERMINAL

# An agent's reports must not decrease in rank. Only the master assigns the states not listed here.
RANKS = {
    TaskState.STAGING: 0,
    TaskState.STARTING: 1,
    TaskState.RUNNING: 2,
    TaskState.KILLING: 3,
    TaskState.FINISHED: 4,
    TaskState.FAILED: 4,
    TaskState.KILLED: 4,
    TaskState.ERROR: 4,
    TaskState.DROPPED: 4,
}
MESSAGE_CHARACTERS_MAX = 1024  # A message is stored in the log and in up to 16 pending updates.
DETAILS_VERSION = 2  # An older log does not hold the data and labels of statuses.
STATUS_BYTES_MAX = 256 << 10  # Status bytes per decision, which must fit in one log entry.


@dataclass(slots=True)
class Progress:
    """A task's state, including the events of the decision that is being built."""

    state: TaskState
    reported: TaskState
    agent_sequence: int
    updates_made: int


class StatusRecorder:
    """Adds task statuses to a decision, preserving their order for each task.

    Call `schedule_retries` after the last status.
    """

    def __init__(self, builder: DecisionBuilder, state: State, *, may_skip: bool = False) -> None:
        """With `may_skip`, a status counts even if earlier ones of an executor are missing."""
        self._may_skip = may_skip
        self._builder = builder
        self._state = state
        self._progress: dict[int, Progress] = {}  # By launch.
        self._status_bytes = 0
        self._freed_agents: set[AgentId] = set()
        self._settled: dict[TaskKey, None] = {}
        self._forwarded: dict[int, list[TaskKey]] = {}  # By the update's sequence number.

    @property
    def is_full(self) -> bool:
        """Whether the decision has reached the size limit for status updates."""
        return self._status_bytes > STATUS_BYTES_MAX

    def progress_of(self, task: Task) -> Progress:
        """Return the task's progress within this decision."""
        progress = self._progress.get(task.launch)
        if progress is None:
            progress = Progress(
                task.status.state, task.reported, task.agent_sequence, task.updates_made
            )
            self._progress[task.launch] = progress
        return progress

    def state_of(self, task: Task) -> TaskState:
        """Return the task's state within this decision."""
        progress = self._progress.get(task.launch)
        return progress.state if progress else task.status.state

    def receive(self, agent_id: AgentId, status: TaskStatus) -> None:
        """Acknowledge a status from an agent, and record and forward it if it is new.

        A task that the master does not know on that agent is killed. Only its terminal status is
        acknowledged, so the agent resends the status, and the master the kill, until the task ends.
        If the decision is full, the status is ignored and the agent resends it.
        """
        if self.is_full:
            return
        task = self._state.tasks.get(task_key(status.framework_id, status.task_id))
        if (
            task is None
            or task.launch != status.launch
            or task.agent_id != agent_id
            or self.state_of(task) in TERMINAL
        ):
            if status.state in TERMINAL:
                self._acknowledge(agent_id, status)
            else:
                put(self._builder.kills, agent_id, _stray_kill(status))
            return
        progress = self.progress_of(task)
        has_gap = status.sequence > progress.agent_sequence + 1
        if has_gap and not self._may_skip and requires_every_status(self._state, task):
            return
        pending = len(task.pending) + progress.updates_made - task.updates_made
        pending += status.sequence > progress.agent_sequence
        if status.state in TERMINAL or not is_backlogged(task, pending):
            self._acknowledge(agent_id, status)
        self._record_resize(task, status)
        if status.sequence <= task.agent_sequence:
            return  # A duplicate. A reregistering agent resends the status of every task.
        rank = RANKS.get(status.state, 0)
        is_new = status.sequence > progress.agent_sequence
        if is_new and rank > 0 and rank >= RANKS[progress.reported]:
            progress.agent_sequence = status.sequence
            progress.reported = status.state
            message = describe_kill(self._state, task, status, self._builder.now_ns)
            message = message[:MESSAGE_CHARACTERS_MAX]
            if status.agent_id != agent_id or status.message != message:
                status = replace(status, agent_id=agent_id, message=message)
            self._record(task, status, True)

    def infer(self, task: Task, state: TaskState, reason: TaskReason, message: str) -> None:
        """Record and forward a state that the master itself has determined."""
        status = replace(
            without_details(task.status),
            state=state,
            reason=reason,
            message=message,
            sequence=0,
            stamp_ns=self._builder.now_ns,
        )
        self._record(task, status, False)

    def schedule_retries(self) -> None:
        """Schedule the first retry of the updates that the decision sends to frameworks."""
        for sequence, keys in self._forwarded.items():
            schedule_update_batch(self._builder, sequence, keys)

    def is_settled(self, task: Task) -> bool:
        """Return whether this decision records the result of the task's resize."""
        return task.key in self._settled

    def _record_resize(self, task: Task, status: TaskStatus) -> None:
        """Record a resize result. Later statuses repeat it, and a terminal status supersedes it."""
        order = task.resize
        if order is None or status.state in TERMINAL:
            return
        is_result = status.resize == order.number + offset_of(self._state, task)
        if is_result and task.key not in self._settled:
            self._settled[task.key] = None
            self._builder.events.append(
                ResizeSettled(
                    task.framework_id, task.task_id, order.number, not status.resize_refused
                )
            )
            self._builder.mark_dirty(task.agent_id)

    def _record(self, task: Task, status: TaskStatus, is_from_agent: bool) -> None:
        progress = self.progress_of(task)
        assert progress.state not in TERMINAL
        status = self._with_totals(task, status)
        if self._state.version < DETAILS_VERSION:
            status = without_details(status)
        progress.state = status.state
        progress.updates_made += 1
        self._status_bytes += estimate_status_bytes(status)
        self._builder.events.append(TaskUpdated(status, is_from_agent))
        if task.framework_id in self._state.soft.framework_links:
            numbered = number_status(status, progress.updates_made + offset_of(self._state, task))
            put(self._builder.updates, task.framework_id, numbered)
            put(self._forwarded, progress.updates_made, task.key)
        if status.state in TERMINAL:
            if task.agent_id not in self._freed_agents:
                self._freed_agents.add(task.agent_id)
                self._builder.mark_dirty(task.agent_id)
                if self._state.agents[task.agent_id].drain:
                    self._builder.set_timer(TimerKind.AGENT_DRAIN, (task.agent_id,), 0)
            if task.draws:
                self._release_reservations(task)
            if self._state.frameworks[task.framework_id].has_left:
                self._builder.set_timer(TimerKind.FRAMEWORK_IDLE, (task.framework_id,), 0)

    def _with_totals(self, task: Task, status: TaskStatus) -> TaskStatus:
        """Add the waiting time to a terminal status, or drop totals that the log cannot hold."""
        totals = status.usage
        if status.state not in TERMINAL or self._state.version < USAGE_VERSION:
            totals = TASK_TOTALS_UNSET
        elif totals.waited_ns != task.waited_ns:
            totals = replace(totals, waited_ns=task.waited_ns)
        return status if totals is status.usage else replace(status, usage=totals)

    def _release_reservations(self, task: Task) -> None:
        """Schedule the release of expired reservations that were waiting for the task to end."""
        for draw in task.draws:
            agent = self._state.agents[task.agent_id]
            known = agent.reservations[draw.reservation]
            if is_over(self._state, agent, known, self._builder.now_ns):
                key = (agent.id, draw.reservation)
                self._builder.set_timer(TimerKind.RESERVATION_EXPIRY, key, 0)

    def _acknowledge(self, agent_id: AgentId, status: TaskStatus) -> None:
        if status.sequence > 0:
            put(self._builder.acknowledgements, agent_id, acknowledgement_of(status))


def estimate_status_bytes(status: TaskStatus) -> int:
    """Return a generous estimate of a status's size in the log."""
    texts = (status.framework_id, status.task_id, status.agent_id, status.message)
    return 200 + estimate_texts_bytes(texts) + measure_details(status)


def number_status(status: TaskStatus, sequence: int) -> TaskStatus:
    """Return the status with the framework's sequence number. It is copied only if that differs."""
    return status if status.sequence == sequence else replace(status, sequence=sequence)


def _stray_kill(status: TaskStatus) -> Kill:
    return Kill(status.framework_id, status.task_id, status.launch)
