"""Decide which tasks a drain leaves to the services scheduler, which replaces them first."""

from collections.abc import Iterable

from protocol.messages.values import Label, TaskDescription
from protocol.security.delegation import KIND_LABEL

SERVICES = Label(KIND_LABEL, "services")


def is_replaced_first(framework_labels: Iterable[Label], task: TaskDescription) -> bool:
    """Return whether a task is a service's instance that can move. One with volumes cannot."""
    return not task.volumes and SERVICES in framework_labels
