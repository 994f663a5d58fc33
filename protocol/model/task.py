"""Helpers for tasks: terminal states, descriptions of checks, and task group membership."""

from protocol.messages.values import Check, Group, TaskState, TaskStatus, Verdict

TERMINAL = frozenset(
    {
        TaskState.FINISHED,
        TaskState.FAILED,
        TaskState.KILLED,
        TaskState.ERROR,
        TaskState.DROPPED,
        TaskState.GONE,
    }
)
# The start of the message that distinguishes a booking's preemption from one for a fair share.
BOOKING_CAUSE = "its resources are needed for the booking"


def is_ended(state: TaskState) -> bool:
    """Return whether the state is terminal, so that the task's state can never change again."""
    return state in TERMINAL


HEALTH = {Verdict.PASSING: "healthy", Verdict.FAILING: "unhealthy"}
READINESS = {Verdict.PASSING: "ready", Verdict.FAILING: "unready"}
COMMAND_CHARACTERS_MAX = 100


def describe_checks(status: TaskStatus) -> str:
    """Return a task's health and readiness as text, or "" if no check has a result."""
    words = (HEALTH.get(status.health), READINESS.get(status.readiness))
    return ", ".join(word for word in words if word)


def describe_check(check: Check) -> str:
    """Format a check in the syntax of the command line."""
    if check.command:
        is_shell = check.command[:2] == ("/bin/sh", "-c")
        return f"command:{' '.join(check.command[2 * is_shell :])[:COMMAND_CHARACTERS_MAX]}"
    port = str(check.port or "")
    text = f"{check.kind.name.lower()}:{port}{check.path[:COMMAND_CHARACTERS_MAX]}"
    return text.removesuffix(":")


# As the first word of a command, this stands for the interpreter of `Container.has_runtime`.
RUNTIME_PYTHON = "$QUORATE_PYTHON"

GROUP_MAX = 64  # Tasks per group.


def members_of(launch: int, group: Group) -> range:
    """Return the launch numbers of a task's group, which are consecutive."""
    first = launch - group.place
    return range(first, first + max(1, group.size))
