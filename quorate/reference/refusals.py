"""The reference page of refusal reasons and task status reasons."""

from collections.abc import Iterator

from protocol.messages.values import TaskReason
from protocol.model.reasons import Reason as MasterReason
from quorate.reference.markdown import field_comments, table
from rlog.kv.records import SpaceReason

SECTIONS = {
    "Refusals by a master": MasterReason,
    "Refusals of requests for stored state": SpaceReason,
    "Reasons in a task's status": TaskReason,
}


def render() -> Iterator[str]:
    """Yield the blocks of the page."""
    yield "# Reasons"
    yield "A refusal changes nothing. It carries one of these names and a text with the details."
    for title, kind in SECTIONS.items():
        comments = field_comments(kind)
        yield f"## {title}"
        yield table(
            ("Reason", "Meaning"), ((f"`{each.name}`", comments[each.name]) for each in kind)
        )
