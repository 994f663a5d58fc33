"""The agent's state: task records, check states, volumes and refusal reasons.

Field names are stored in snapshots and must not change.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum

from protocol.messages.agent import Launch
from protocol.messages.values import Check, TaskDescription, TaskReason, TaskStatus, Verdict, Volume
from protocol.model.ids import TaskKey, task_key
from protocol.model.task import is_ended

SECOND_NS = 1_000_000_000
INTERVAL_NS = 10 * SECOND_NS  # Default interval of a check.
TIMEOUT_NS = 10 * SECOND_NS
FAILURES_MAX = 3  # Default limit of consecutive health check failures. For readiness it is 1.
RESULT_SLACK_NS = 5 * SECOND_NS  # A check with no result this long after its timeout is run again.


@dataclass(frozen=True, slots=True)
class CheckState:
    """The state of one check of one launch: next run, consecutive failures and verdict."""

    due_ns: int
    failures: int = 0
    verdict: Verdict = Verdict.UNKNOWN


def initial_check_states(
    checks: Sequence[Check], started_ns: int, health: Verdict, readiness: Verdict
) -> tuple[CheckState, ...]:
    """Return the initial check states, given the task's last reported health and readiness."""
    return tuple(
        CheckState(started_ns + check.delay_ns, verdict=readiness if check.is_readiness else health)
        for check in checks
    )


def mark_running(check: Check, check_state: CheckState, now_ns: int) -> CheckState:
    """Mark a check as running. It becomes due again if no result arrives."""
    return replace(check_state, due_ns=now_ns + timeout_of(check) + RESULT_SLACK_NS)


def record_result(
    check: Check, check_state: CheckState, *, has_passed: bool, started_ns: int, now_ns: int
) -> CheckState:
    """Return the check's state after one result."""
    due_ns = now_ns + (check.interval_ns or INTERVAL_NS)
    if has_passed:
        return CheckState(due_ns, verdict=Verdict.PASSING)
    is_new = check_state.verdict is Verdict.UNKNOWN and now_ns < started_ns + check.grace_ns
    is_spared = is_new and not check.is_readiness  # The grace period does not apply to readiness.
    failures = 0 if is_spared else check_state.failures + 1
    is_failing = failures >= failures_max_of(check)
    return CheckState(due_ns, failures, Verdict.FAILING if is_failing else check_state.verdict)


def combine_verdicts(
    checks: Sequence[Check], check_states: Sequence[CheckState], *, is_readiness: bool
) -> Verdict:
    """Combine the health or the readiness checks: failing if any fails, passing if all pass."""
    verdicts = [
        check_state.verdict
        for check, check_state in zip(checks, check_states, strict=True)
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
    """A pending kill. The task gets SIGKILL at `deadline_ns`."""

    grace_ns: int
    deadline_ns: int
    reason: TaskReason
    text: str = ""  # Detail in addition to `reason`.


@dataclass(slots=True)
class TaskRecord:
    """One launch, from its acceptance until the master acknowledges its terminal status."""

    launch: int
    framework_id: str
    role: str
    user: str
    description: TaskDescription
    newest: TaskStatus
    start_ticks: int = 0
    pending: list[TaskStatus] = field(default_factory=list)
    kill: KillIntent | None = None
    told: int = 0  # Sequence number of the last checkpointed update from its executor.
    started_ns: int = 0  # Time at which the container was reported running.
    principal: str = ""  # The framework's principal.

    @property
    def key(self) -> TaskKey:
        """The key of the task that this launch belongs to."""
        return task_key(self.framework_id, self.description.task_id)

    @property
    def launch_message(self) -> Launch:
        """The master's `Launch` message, rebuilt from the record."""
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
        """Whether the launch has a terminal status."""
        return is_ended(self.newest.state)

    @property
    def is_started(self) -> bool:
        """Whether the container is known to have started."""
        return self.newest.pid > 0


TASKS_MAX = 2048  # Live or unacknowledged launches. All must fit into one registration.
VOLUMES_MAX = 1000  # All volumes must fit into one registration.
GRACE_NS = 5_000_000_000
FORGOTTEN_MAX = 4096  # Finished launches remembered so that a late duplicate does not restart.


@dataclass(slots=True)
class State:
    """The state of one agent. Fields marked "soft" are not in the checkpoint log."""

    now_ns: int = 0
    agent_id: str = ""
    origin: str = ""  # Identity of the cluster that first accepted the agent.
    boot_id: str = ""
    tasks: dict[int, TaskRecord] = field(default_factory=dict)  # Keyed by launch number.
    live: dict[TaskKey, int] = field(default_factory=dict)  # Each task's non-terminal launch.
    unacknowledged: dict[int, None] = field(default_factory=dict)  # Launches with pending updates.
    dying: dict[int, None] = field(default_factory=dict)  # Live launches that are being killed.
    timed: dict[int, int] = field(default_factory=dict)  # Launch → completion deadline.
    forgotten: dict[int, None] = field(default_factory=dict)  # Finished launches, oldest first.
    volumes: dict[str, Volume] = field(default_factory=dict)  # Ready or being created.
    dropped: dict[int, str] = field(default_factory=dict)  # Number → id of a volume being deleted.
    # Number → its disk, if not the default.
    dropped_on: dict[int, str] = field(default_factory=dict)
    grace_ns: int = GRACE_NS  # Default kill grace period, from the settings.
    retry_ns: int = 0  # Soft: time of the next retry of status updates and kills.
    leaderless_ns: int = 0  # Soft: time at which the master was lost, or 0 while registered.
    awaited: dict[int, int] = field(default_factory=dict)  # Soft: executor → subscription deadline.
    # Soft: launch → check states of a running task.
    checked: dict[int, tuple[CheckState, ...]] = field(default_factory=dict)


class Reason(IntEnum):
    """Reasons for which the core refuses a command. The refusal's text gives the details."""

    ALREADY_NAMED = 1
    KNOWN_LAUNCH = 2
    ENDED_LAUNCH = 3
    UNKNOWN_LAUNCH = 4
    UNKNOWN_STATUS = 5
    OTHER_CLUSTER = 6
    UNKNOWN_VOLUME = 7
    VOLUME_IN_USE = 8
    BAD_RESIZE = 9
    BACKLOGGED = 10
