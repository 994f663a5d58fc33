"""Builders of the records that `fit` and `simulate` take. Times are in seconds."""

from itertools import count

from master.history.records import (
    AgentRecord,
    AllocationSettings,
    Period,
    Placement,
    Span,
    TaskEnd,
    TaskRecord,
)
from protocol.messages.values import Attribute
from protocol.resources import parse_resources
from quorate.planning.history import assemble

SETTINGS = AllocationSettings(hold_ns=15 * 10**9)
_launches = count(1)


def ns(seconds):
    return round((1_800_000_000 + seconds) * 10**9)


def agent(name, resources="cpus:4;mem:8GiB", rack="r1", **fields):
    fields.setdefault("attributes", (Attribute("rack", rack),))
    return AgentRecord(name, name, parse_resources(resources), **fields)


def task(agent_id, resources="cpus:1;mem:1GiB", role="web", launched=0, waited=1e-9, **fields):
    launch, size = next(_launches), parse_resources(resources)
    times = ns(launched), round(waited * 10**9)
    return TaskRecord(launch, f"fw-{role}", f"t{launch}", role, agent_id, size, *times, **fields)


def placement(*records, settings=SETTINGS):
    return Placement(settings, list(records))


def ran(record, until=None, reason="COMMAND_EXITED"):
    """Return the span of a task from its launch."""
    end = (None, None) if until is None else (ns(until), TaskEnd("FINISHED", reason))
    return Span(record.launched_ns, end[0], record, end[1])


def held(record, since=-1, until=None):
    return Span(ns(since), None if until is None else ns(until), record)


def history(*spans, until=100):
    return assemble([(Period(ns(0), ns(until)), spans)], SETTINGS, [])
