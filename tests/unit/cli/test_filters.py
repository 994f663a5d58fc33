"""Filters, wide columns and details of listed objects."""

import pytest

from protocol.messages.operator import AgentView, TaskView
from protocol.messages.values import Attribute, Label, TaskDescription, TaskState, TaskStatus
from quorate.cli.commands.filters import FIELDS, parse_filters
from quorate.cli.output.details import format_details, wide_columns
from quorate.cli.output.identity import names_of
from quorate.cli.target import MisuseError


def task(name, state, role, **labels):
    return TaskView(
        status=TaskStatus(framework_id=f"fw-{name[0]}", task_id=name, state=state),
        description=TaskDescription(labels=tuple(Label(*pair) for pair in labels.items())),
        role=role,
        framework_name=name.partition("-")[0],
    )


TASKS = [
    task("web-0", TaskState.RUNNING, "eng", tier="front", env="prod"),
    task("web-1", TaskState.FAILED, "eng", tier="front"),
    task("db-0", TaskState.RUNNING, "eng/data", tier="back", env="prod"),
]


@pytest.mark.parametrize(
    ("filters", "expected"),
    [
        ({"state": ["running"]}, "web-0 db-0"),
        ({"state": ["FAILED,killed"]}, "web-1"),
        ({"framework": ["web"], "state": ["Running"]}, "web-0"),
        ({"framework": ["fw-d", "none"]}, "db-0"),
        ({"role": ["eng"]}, "web-0 web-1"),
        ({"role": ["eng/*"]}, "db-0"),
        ({"name": ["*-0"]}, "web-0 db-0"),
        ({"label": ["tier=front,env=prod"]}, "web-0"),
        ({"label": ["tier==front", "env"]}, "web-0"),
        ({"label": ["env!=prod"]}, "web-1"),
    ],
)
def test_tasks_must_pass_every_filter(filters, expected):
    selected = filter(parse_filters(TaskView, filters), TASKS)
    assert [view.status.task_id for view in selected] == expected.split()


def test_agents_match_by_connection_drain_state_and_attribute():
    agent = AgentView(state="connected", duty="draining", attributes=(Attribute("rack", "r1"),))
    assert parse_filters(AgentView, {"state": ["connected"], "attribute": ["rack:r1"]})(agent)
    assert parse_filters(AgentView, {"state": ["draining"]})(agent)
    assert not parse_filters(AgentView, {"attribute": ["rack=r2"]})(agent)


@pytest.mark.parametrize(
    ("filters", "text"),
    [
        ({"state": ["runing"]}, "'runing' is not one of unknown, staging"),
        ({"role": [""]}, "--role has an empty value"),
        ({"label": ["=x"]}, "is not KEY, KEY=VALUE or KEY!=VALUE"),
        ({"label": ["env in (a)"]}, "is not KEY"),
        ({"label": ["a=1;b=2"]}, "is not KEY"),
    ],
)
def test_filter_that_can_never_match_is_refused(filters, text):
    with pytest.raises(MisuseError, match=text):
        parse_filters(TaskView, filters)


@pytest.mark.parametrize("kind", FIELDS, ids=lambda kind: kind.__name__)
def test_every_kind_can_be_named_filtered_and_shown(kind):
    view = kind(role="eng") if hasattr(kind, "role") else kind()
    assert all(isinstance(name, str) for name in names_of(view))
    for name in FIELDS[kind]:
        assert parse_filters(kind, {name: ["*"]})(view) in (True, False)
    assert all(column.cell(view, 0) for column in wide_columns(kind))
    assert format_details(view, 0).endswith("\n")


def test_details_cannot_control_the_terminal():
    view = TaskView(status=TaskStatus(message="a\x1b[2J\nState  fake"))
    assert "a\\x1b[2J; State  fake\n" in format_details(view, 0)
