"""The limits on the data, labels and opaque bytes that an executor attaches to a status."""

from dataclasses import replace

from protocol.messages.executor import ExecutorStatus
from protocol.messages.values import TaskStatus

DATA_BYTES_MAX = 384 << 10  # A status must fit in one frame and in one log entry.
# Labels and opaque bytes appear in listings and stay in the history of ended tasks.
LABELS_BYTES_MAX = OPAQUE_BYTES_MAX = 16 << 10
LABEL_OVERHEAD_BYTES = 32


def validate_details(status: ExecutorStatus) -> str:
    """Return why the details of a status are too large, or "" if they are not."""
    sizes = (
        ("data", len(status.data), DATA_BYTES_MAX),
        ("labels", _measure_labels(status), LABELS_BYTES_MAX),
        ("other fields", len(status.opaque), OPAQUE_BYTES_MAX),
    )
    for name, size_bytes, bytes_max in sizes:
        if size_bytes > bytes_max:
            return f"the status has {size_bytes} bytes of {name}, at most {bytes_max} are allowed"
    return ""


def measure_details(status: ExecutorStatus | TaskStatus) -> int:
    """Return the approximate encoded size of the details in bytes, which is 0 if there are none."""
    return len(status.data) + len(status.opaque) + (_measure_labels(status) if status.labels else 0)


def without_details(status: TaskStatus) -> TaskStatus:
    """Return the status without details. It is copied only if it has some."""
    if status.data or status.labels or status.opaque:
        return replace(status, data=b"", labels=(), opaque=b"")
    return status


def _measure_labels(status: ExecutorStatus | TaskStatus) -> int:
    texts = (f"{each.name}{each.value}".encode() for each in status.labels)
    return sum(LABEL_OVERHEAD_BYTES + len(text) for text in texts)
