"""State: everything an agent must not forget when its process dies."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum

from protocol.messages.agent import Launch
from protocol.messages.values import Check, TaskDescription, TaskReason, TaskStatus, Verdict, Volume
from protocol.model.ids import TaskKey, task_key
from protocol.model.task import is_ended

SECOND_NS = 1_000_000_000
INTERVAL_NS = 10 * SECOND_NS  # where a check names none
TIMEOUT_NS = 10 * SECOND_NS
FAILURES_MAX = 3  # in a row; a task that is ready no more is told of at once
ANSWER_NS_MAX = 5 * SECOND_NS  # beyond the timeout: then the question was lost


@dataclass(frozen=True, slots=True)
class Tally:
    """One check of one launch: the failures in a row so far, and what they mean."""

    due_ns: int
    failures: int = 0
    verdict: Verdict = Verdict.UNKNOWN


def begin_tallies(
    checks: Sequence[Check], started_ns: int, health: Verdict, readiness: Verdict
) -> tuple[Tally, ...]:
    """Return where to go on with a task of which this was said before."""
    return tuple(
        Tally(started_ns + check.delay_ns, verdict=readiness if check.is_readiness else health)
        for check in checks
    )


def ask(check: Check, tally: Tally, now_ns: int) -> Tally:
    """The question is on its way; without an answer it is asked again."""
    return replace(tally, due_ns=now_ns + timeout_of(check) + ANSWER_NS_MAX)


def judge(check: Check, tally: Tally, *, has_passed: bool, started_ns: int, now_ns: int) -> Tally:
    """Count one answer."""
    due_ns = now_ns + (check.interval_ns or INTERVAL_NS)
    if has_passed:
        return Tally(due_ns, verdict=Verdict.PASSING)
    is_new = tally.verdict is Verdict.UNKNOWN and now_ns < started_ns + check.grace_ns
    is_spared = is_new and not check.is_readiness  # one that cannot serve yet is not ready
    failures = 0 if is_spared else tally.failures + 1
    is_failing = failures >= failures_max_of(check)
    return Tally(due_ns, failures, Verdict.FAILING if is_failing else tally.verdict)


def sum_up(checks: Sequence[Check], tallies: Sequence[Tally], *, is_readiness: bool) -> Verdict:
    """Return what all checks of one kind say: failing if one does, passing if all do."""
    verdicts = [
        tally.verdict
        for check, tally in zip(checks, tallies, strict=True)
        if check.is_readiness == is_readiness
    ]
    if Verdict.FAILING in verdicts:
        return Verdict.FAILING
    return Verdict.UNKNOWN if Verdict.UNKNOWN in verdicts or not verdicts else Verdict.PASSING


def timeout_of(check: Check) -> int:
    return check.timeout_ns or TIMEOUT_NS


def failures_max_of(check: Check) -> int:
    return check.failures_max or (1 if check.is_readiness else FAILURES_MAX)


@dataclass(frozen=True, slots=True)
class KillIntent:
    """A task was asked to end; from `deadline_ns` on it is ended by force."""

    grace_ns: int
    deadline_ns: int
    reason: TaskReason
    text: str = ""  # why, where the reason says too little


@dataclass(slots=True)
class TaskRecord:
    """One launch, from its acceptance until the master acknowledged how it ended."""

    launch: int
    framework_id: str
    role: str
    user: str
    description: TaskDescription
    newest: TaskStatus
    start_ticks: int = 0
    pending: list[TaskStatus] = field(default_factory=list)
    kill: KillIntent | None = None
    told: int = 0  # newest status by its executor that is noted
    started_ns: int = 0  # when its container was seen to run
    principal: str = ""  # of its framework

    @property
    def key(self) -> TaskKey:
        """The task this launch belongs to."""
        return task_key(self.framework_id, self.description.task_id)

    @property
    def order(self) -> Launch:
        """The master's order that it began with."""
        return Launch(
            launch=self.launch,
            framework_id=self.framework_id,
            role=self.role,
            description=self.description,
            user=self.user,
            principal=self.principal,
        )

    @property
    def is_ended(self) -> bool:
        """Whether its container has ended, or never will start."""
        return is_ended(self.newest.state)

    @property
    def is_started(self) -> bool:
        """Whether its container is known to have started."""
        return self.newest.pid > 0


TASKS_MAX = 2048  # live and not yet acknowledged launches; all fit one registration
VOLUMES_MAX = 1000  # all fit one registration
GRACE_NS = 5_000_000_000
FORGOTTEN_MAX = 4096  # launches whose late repetition must not start them again


@dataclass(slots=True)
class State:
    """The tasks of one agent; what is soft is not in its log."""

    now_ns: int = 0
    agent_id: str = ""
    origin: str = ""  # of the masters that took it in first
    boot_id: str = ""
    tasks: dict[int, TaskRecord] = field(default_factory=dict)  # by launch
    live: dict[TaskKey, int] = field(default_factory=dict)  # launch that has not ended
    unacknowledged: dict[int, None] = field(default_factory=dict)  # launches with pending statuses
    dying: dict[int, None] = field(default_factory=dict)  # launches asked to end that have not
    timed: dict[int, int] = field(default_factory=dict)  # launch that runs → when it must end
    forgotten: dict[int, None] = field(default_factory=dict)  # oldest first
    volumes: dict[str, Volume] = field(default_factory=dict)  # kept, or to be made
    dropped: dict[int, str] = field(default_factory=dict)  # number → volume that is being deleted
    dropped_on: dict[int, str] = field(default_factory=dict)  # other disks than the first
    grace_ns: int = GRACE_NS  # by configuration: of kills where nobody chose another
    retry_ns: int = 0  # soft: when statuses and kills without an answer are repeated
    leaderless_ns: int = 0  # soft: since when no master leads us; 0: one does
    awaited: dict[int, int] = field(default_factory=dict)  # soft: executor → when it must be here
    checked: dict[int, tuple[Tally, ...]] = field(default_factory=dict)  # soft: of tasks that run


class Reason(IntEnum):
    """One name for each refusal; the text beside it speaks of the case."""

    ALREADY_NAMED = 1
    KNOWN_LAUNCH = 2
    ENDED_LAUNCH = 3
    UNKNOWN_LAUNCH = 4
    UNKNOWN_STATUS = 5
    OTHER_CLUSTER = 6
    UNKNOWN_VOLUME = 7
    VOLUME_IN_USE = 8
    BAD_RESIZE = 9
