"""Check the counts, texts, durations, resources and labels of any request against their bounds."""

from collections.abc import Iterable, Sequence

from protocol.messages.values import (
    Attribute,
    Label,
)
from protocol.model.reasons import Reason
from protocol.resources import Resources, validate
from protocol.support.decision import Refused

SECOND_NS = 1_000_000_000
NAME_CHARACTERS_MAX = 256
LABEL_CHARACTERS_MAX = 1024
LABELS_MAX = 64
RESOURCE_PARTS_MAX = 4096  # Ranges and set items in one value: half of a log entry.


def check_duration(subject: str, duration_ns: int, duration_max_ns: int) -> Refused | None:
    if 0 <= duration_ns <= duration_max_ns:
        return None
    text = f"{subject} is {format_duration(duration_ns)}"
    text = f"{text}, it must be 0 to {format_duration(duration_max_ns)}"
    return Refused(Reason.BAD_DURATION, text)


def format_duration(duration_ns: int) -> str:
    """Format a duration in seconds if that is exact, and in nanoseconds otherwise."""
    seconds, rest_ns = divmod(duration_ns, SECOND_NS)
    return f"{duration_ns} ns" if rest_ns else f"{seconds} s"


def check_count(subject: str, count: int, count_max: int) -> Refused | None:
    if count <= count_max:
        return None
    return Refused(Reason.TOO_MANY, f"{count} {subject}, at most {count_max} are allowed")


def check_resources(owner: str, resources: Resources) -> Refused | None:
    if error := validate(resources):
        return Refused(Reason.BAD_RESOURCES, f"resources of {owner}: {error}")
    parts = sum(map(len, (*resources.ranges.values(), *resources.sets.values())))
    return check_count(f"ranges and items in the resources of {owner}", parts, RESOURCE_PARTS_MAX)


def check_texts(texts: Iterable[tuple[str, str]]) -> Refused | None:
    """Check that each (label, text) pair has a short, printable text."""
    for subject, text in texts:
        if len(text) > NAME_CHARACTERS_MAX:
            error = f"has {len(text)} characters, at most {NAME_CHARACTERS_MAX} are allowed"
            return Refused(Reason.BAD_NAME, f"{subject} {text[:40]!r}… {error}")
        if not text.isprintable():
            return Refused(Reason.BAD_NAME, f"{subject} {text!r} has non-printable characters")
    return None


def check_labels(labels: Sequence[Label] | Sequence[Attribute]) -> Refused | None:
    for label in labels:
        if not label.name or len(label.name) > NAME_CHARACTERS_MAX:
            text = f"invalid label name {label.name[:40]!r}: 1 to {NAME_CHARACTERS_MAX} characters"
            return Refused(Reason.BAD_NAME, f"{text} are allowed")
        if len(label.value) > LABEL_CHARACTERS_MAX:
            text = f"label {label.name} has {len(label.value)} characters"
            return Refused(Reason.BAD_NAME, f"{text}, at most {LABEL_CHARACTERS_MAX} are allowed")
    return check_count("labels", len(labels), LABELS_MAX)
