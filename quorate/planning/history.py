"""The recorded workload of one period, assembled from the spans that the masters return."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from master.history.records import (
    AgentRecord,
    AllocationSettings,
    Availability,
    Period,
    RoleRecord,
    Span,
    TaskEnd,
    TaskRecord,
)
from protocol.resources import Resources


@dataclass(slots=True)
class RecordedTask:
    """A task as it was at its launch or at the period's start, and its course from then on."""

    record: TaskRecord
    resizes: list[tuple[int, Resources]] = field(default_factory=list)  # With their times.
    ended_ns: int | None = None  # None if it outlasted the period.
    task_end: TaskEnd | None = None


@dataclass(slots=True)
class History:
    """The tasks of a period, and the changes of agents and roles in order of time.

    The agents and roles that existed at the start appear as changes at that time.
    """

    period: Period
    settings: AllocationSettings
    tasks: list[RecordedTask]
    changes: list[tuple[int, AgentRecord | RoleRecord]]
    notes: list[str] = field(default_factory=list)

    @property
    def agents(self) -> list[AgentRecord]:
        """The last record of each agent."""
        records = {e.agent_id: e for _, e in self.changes if isinstance(e, AgentRecord)}
        return list(records.values())


def assemble(
    parts: Sequence[tuple[Period, Sequence[Span]]], settings: AllocationSettings, notes: list[str]
) -> History:
    """Join the spans of consecutive periods. A record that lasts across two appears in both."""
    tasks: dict[int, RecordedTask] = {}
    changes: dict[tuple[int, str], AgentRecord | RoleRecord] = {}
    for period, spans in parts:
        for span in spans:
            record, begin_ns = span.record, max(span.begin_ns, period.since_ns)
            end_ns = span.end_ns if span.end_ns and span.end_ns <= period.until_ns else None
            if isinstance(record, TaskRecord):
                task = tasks.setdefault(record.launch, RecordedTask(record))
                size = task.resizes[-1][1] if task.resizes else task.record.resources
                if record.resources != size:
                    task.resizes.append((begin_ns, record.resources))
                if span.task_end is not None and end_ns is not None:
                    task.ended_ns, task.task_end = end_ns, span.task_end
                continue
            changes[begin_ns, record.key] = record
            if isinstance(record, AgentRecord) and end_ns is not None:
                # The agent's next record replaces this one, unless the agent was removed.
                changes[end_ns, record.key] = replace(record, availability=Availability.UNREACHABLE)
    period = Period(parts[0][0].since_ns, parts[-1][0].until_ns)
    in_order = [(at_ns, changes[at_ns, key]) for at_ns, key in sorted(changes, key=lambda e: e[0])]
    return History(period, settings, [tasks[each] for each in sorted(tasks)], in_order, notes)
