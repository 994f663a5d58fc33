"""Which states of a task are terminal, the same for whoever speaks of tasks."""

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


def is_ended(state: TaskState) -> bool:
    """Whether a task in this state can never change again."""
    return state in TERMINAL


HEALTH = {Verdict.PASSING: "healthy", Verdict.FAILING: "unhealthy"}
READINESS = {Verdict.PASSING: "ready", Verdict.FAILING: "unready"}
COMMAND_CHARACTERS_MAX = 100


def describe_checks(status: TaskStatus) -> str:
    """Return what its checks say of a task, nothing where there is no word of any."""
    words = (HEALTH.get(status.health), READINESS.get(status.readiness))
    return ", ".join(word for word in words if word)


def describe_check(check: Check) -> str:
    """Return a check as the command line writes it."""
    if check.command:
        is_shell = check.command[:2] == ("/bin/sh", "-c")
        return f"command:{' '.join(check.command[2 * is_shell :])[:COMMAND_CHARACTERS_MAX]}"
    port = str(check.port or "")
    text = f"{check.kind.name.lower()}:{port}{check.path[:COMMAND_CHARACTERS_MAX]}"
    return text.removesuffix(":")


GROUP_MAX = 64  # tasks


def members_of(launch: int, group: Group) -> range:
    """Return the launches of a task's group: they follow each other."""
    first = launch - group.place
    return range(first, first + max(1, group.size))
