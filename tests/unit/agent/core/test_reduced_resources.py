"""An agent with less to lend than before: who stays, who must end, and what is said."""

from dataclasses import replace

from agent.core.effects import KillContainer
from agent.core.recovery import KillExcessTasks, describe_excess_tasks, find_excess_tasks
from agent.core.resizes import ContainerResized
from agent.core.tasks import AcceptLaunch, ContainerStarted
from protocol.messages.values import TaskReason, TaskState
from protocol.resources import parse_resources
from tests.unit.agent.core.harness import CoreHarness, launch_of


def with_tasks(*resources: str) -> CoreHarness:
    life = CoreHarness()
    for number, text in enumerate(resources, start=1):
        launch = launch_of(number, f"t{number}")
        description = replace(launch.description, resources=parse_resources(text))
        life.give(AcceptLaunch(replace(launch, description=description)))
        life.give(ContainerStarted(number, 100 + number, 7))
    return life


def excess(life: CoreHarness, text: str) -> list[int]:
    return [record.launch for record in find_excess_tasks(life.state, parse_resources(text))]


def test_oldest_tasks_stay_as_far_as_they_fit() -> None:
    life = with_tasks("cpus:1;mem:1GiB", "cpus:2;mem:1GiB", "cpus:1;mem:1GiB")
    assert excess(life, "cpus:4;mem:3GiB") == []
    assert excess(life, "cpus:2;mem:3GiB") == [2]
    assert excess(life, "cpus:1;mem:3GiB") == [2, 3]


def test_ports_that_are_lent_no_more_are_in_the_way() -> None:
    life = with_tasks("cpus:1;ports:[5-6]", "cpus:1;ports:[7-8]")
    assert excess(life, "cpus:4;ports:[7-9]") == [1]


def test_a_task_counts_with_what_it_was_resized_to() -> None:
    life = with_tasks("cpus:1;mem:1GiB")
    life.give(ContainerResized(1, 1, parse_resources("cpus:3;mem:1GiB")))
    assert excess(life, "cpus:2;mem:1GiB") == [1]
    life.state = life.replayed()
    assert excess(life, "cpus:2;mem:1GiB") == [1]
    assert excess(life, "cpus:3;mem:1GiB") == []


def test_what_is_in_the_way_is_named_and_ended_when_wanted() -> None:
    life = with_tasks("cpus:1;mem:1GiB", "cpus:2;mem:1GiB")
    less = parse_resources("cpus:2;mem:2GiB")
    assert describe_excess_tasks(life.state, less, find_excess_tasks(life.state, less)) == (
        "resources: cpus:2;mem:2GiB is less than the running tasks' total of cpus:3;mem:2GiB; "
        "these tasks do not fit: f1/t2. "
        "Restore the previous resources, or pass --drain to kill these tasks"
    )
    effects = life.give(KillExcessTasks(less))
    assert isinstance(effects, tuple)
    assert [each.launch for each in effects if isinstance(each, KillContainer)] == [2]
    newest = life.newest(2)
    assert (newest.state, newest.reason) == (TaskState.KILLING, TaskReason.AGENT_DRAINING)
