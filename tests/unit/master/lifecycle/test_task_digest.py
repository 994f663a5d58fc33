"""A registration with a digest is accepted only if the full list of tasks would change nothing."""

import hashlib
from dataclasses import replace

import pytest

from master.core.agents.registration import RegisterAgent
from master.core.effects import ConfirmRegistration
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.leadership import TakeOver
from master.core.offers.offers import AcceptOffers
from master.core.settings import SECOND_NS
from master.core.tasks.lifecycle import KillTasks
from master.core.tasks.resizes import ResizeTask
from master.core.tasks.status_updates import UpdateStatuses
from protocol.messages.framework import KillTask
from protocol.messages.values import TaskState
from protocol.model.reasons import Reason
from protocol.model.task_digest import TASKS_DIFFER, digest_tasks
from protocol.resources import parse_resources
from tests.unit.master.leader import (
    Leader,
    acceptance,
    description,
    offers_of,
    registration,
    status,
    subscription,
)

AGENT = replace(registration(), can_resize=True)
T1, T2 = ("fw-1/t1", 1, 1), ("fw-1/t2", 2, 1)


def running_leader(reported=2):
    """Return a leader that launched two tasks, of which the agent reported `reported` RUNNING."""
    leader = Leader()
    leader.submit(TakeOver(1, "m1:7000", "original"))
    leader.submit(RegisterAgent(AGENT, "p", 1))
    leader.submit(SubscribeFramework(subscription(failover_timeout_ns=10**14), "p", 2))
    leader.advance(SECOND_NS)
    tasks = (description("t1"), description("t2"))
    leader.submit(AcceptOffers("fw-1", acceptance(offers_of(leader)[0], *tasks)))
    leader.submit(UpdateStatuses("a1", (status("t1"), status("t2", launch=2))[:reported]))
    return leader


def register(leader, *tasks, principal="p", **changes):
    message = replace(AGENT, tasks_digest=digest_tasks(tasks), **changes)
    return leader.submit(RegisterAgent(message, principal, 3))


def assert_needs_tasks(leader, *tasks, **changes):
    assert register(leader, *tasks, **changes).reason.name == TASKS_DIFFER
    assert not leader.state.soft.agent_links


def test_digest_has_the_documented_format():
    assert digest_tasks([T2, T1]) == hashlib.sha256(b"fw-1/t1 1 1\nfw-1/t2 2 1\n").digest()


def test_matching_digest_attaches_the_agent_without_a_log_entry():
    leader = running_leader()
    leader.crash()
    outcome = register(leader, T2, T1)
    assert not outcome.events
    assert [type(each) for each in outcome.effects] == [ConfirmRegistration]
    leader.advance(600 * SECOND_NS)
    assert [task.status.state for task in leader.state.tasks.values()] == 2 * [TaskState.RUNNING]


@pytest.mark.parametrize(
    "tasks",
    [
        pytest.param([T1], id="a forgotten task"),
        pytest.param([T1, T2, ("fw-1/t3", 3, 1)], id="an unknown task"),
        pytest.param([T1, ("fw-1/t2", 2, 2)], id="a newer status"),
        pytest.param([T1, ("fw-1/t2", 9, 1)], id="another launch"),
    ],
)
def test_different_tasks_need_a_full_registration(tasks):
    leader = running_leader()
    leader.crash()
    assert_needs_tasks(leader, *tasks)


def test_lost_launch_needs_a_full_registration():
    leader = running_leader(reported=1)
    leader.crash()
    assert_needs_tasks(leader, T1)


@pytest.mark.parametrize(
    "command",
    [
        KillTasks("fw-1", (KillTask("t1"),)),
        ResizeTask("fw-1", "t1", parse_resources("cpus:2;mem:1GiB")),
    ],
    ids=["kill", "resize"],
)
def test_pending_command_needs_a_full_registration(command):
    leader = running_leader()
    assert leader.submit(command).events
    leader.crash()
    assert_needs_tasks(leader, T1, T2)


def test_unreachable_tasks_need_a_full_registration():
    leader = running_leader()
    leader.crash()
    leader.advance(1200 * SECOND_NS)
    assert leader.state.agents["a1"].is_unreachable
    assert_needs_tasks(leader, T1, T2)


def test_tasks_from_before_a_restore_need_a_full_registration():
    leader = running_leader()
    leader.state = leader.replay()
    leader.submit(TakeOver(1_800_000_000_000, "m1:7000", "restored"))
    assert_needs_tasks(leader, T1, T2)


def test_unknown_agent_needs_a_full_registration():
    assert_needs_tasks(Leader(), T1)


def test_matching_digest_does_not_skip_the_other_checks():
    leader = running_leader()
    leader.crash()
    assert register(leader, T1, T2, principal="other").reason is Reason.OTHER_PRINCIPAL
    smaller = parse_resources("cpus:1;mem:8GiB")
    assert register(leader, T1, T2, resources=smaller).reason is Reason.RESOURCES_IN_USE
