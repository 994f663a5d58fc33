"""A task's start deadline, after which an agent drops the launch instead of starting it.

The deadline is a label, so that it needs no new log version. Older agents ignore it.
"""

from protocol.messages.values import Label, TaskDescription

START_BY = "quorate.start-by"  # The value is in nanoseconds since the epoch.
DIGITS_MAX = 20


def start_by_label(deadline_ns: int) -> Label:
    """Return the label that gives a task this start deadline."""
    return Label(START_BY, str(deadline_ns))


def explain_late_start(description: TaskDescription, now_ns: int) -> str:
    """Return a message if the task's start deadline has passed, otherwise ""."""
    for label in description.labels:
        is_deadline = label.name == START_BY and label.value.isdecimal()
        if is_deadline and len(label.value) <= DIGITS_MAX and now_ns > int(label.value):
            late_s = (now_ns - int(label.value)) / 1e9
            return (
                f"the launch arrived {late_s:.1f} s after its start deadline by the agent's clock"
            )
    return ""
