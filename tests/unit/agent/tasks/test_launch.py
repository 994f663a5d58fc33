"""Starts that come to nothing: it is said why, and in time."""

import asyncio
import socket
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

from agent.config import AgentConfig
from agent.containerizer.interface import LaunchFailed as NotLaunched
from agent.containerizer.network.network import Network, NetworkConfig
from agent.core.events import TaskAccepted
from agent.core.state import State
from agent.core.tasks import ContainerEnded, LaunchFailed, apply_accepted
from agent.metrics_hooks import NullAgentHooks
from agent.paths import Paths
from agent.tasks.group_barrier import GroupBarrier
from agent.tasks.launch import TaskStarter, network_config_of, outcome_of
from agent.tasks.provisioner import PendingLaunch
from protocol.messages.agent import Launch
from protocol.messages.values import Container, Group, Isolation, TaskDescription, TaskReason, Uri
from protocol.messages.values import Network as Wanted


def test_start_whose_server_never_answers_fails_in_time(tmp_path: Path) -> None:
    no_containers = SimpleNamespace(isolation=())
    config = AgentConfig(
        work_dir=str(tmp_path), insecure=True, fetch_timeout_s=0.2, fetch_blocked=()
    )
    network = Network(str(tmp_path), "a")
    starter = TaskStarter(config, Paths(str(tmp_path)), no_containers, network, NullAgentHooks())
    with socket.create_server(("127.0.0.1", 0)) as mute:
        uri = Uri(f"http://127.0.0.1:{mute.getsockname()[1]}/file")
        task = TaskDescription(task_id="t1", command=("true",), uris=(uri,))
        outcome = asyncio.run(_run(starter, PendingLaunch(Launch(1, "fw-1", "web", task))))
    text = "timed out after 0.2 s; fetching file"
    assert outcome == LaunchFailed(1, TaskReason.FETCH_FAILED, text)


def test_agent_itself_refuses_what_its_operator_does_not_allow(tmp_path: Path) -> None:
    """As after a change of its configuration that masters did not know of."""
    no_containers = cast(Any, SimpleNamespace(isolation=()))
    config = AgentConfig(work_dir=str(tmp_path), insecure=True, allow=("capability:SYS_NICE",))
    network = Network(str(tmp_path), "a")
    starter = TaskStarter(config, Paths(str(tmp_path)), no_containers, network, NullAgentHooks())
    wanted = Container(isolation=Isolation(capabilities=("SYS_NICE", "SYS_ADMIN")))
    task = TaskDescription(task_id="t1", command=("true",), container=wanted)
    outcome = asyncio.run(_run(starter, PendingLaunch(Launch(1, "fw-1", "web", task))))
    text = "the task requests capability:SYS_ADMIN, which this agent's `allow` setting forbids"
    assert outcome == LaunchFailed(1, TaskReason.LAUNCH_FAILED, text)


async def _run(starter: TaskStarter, start: PendingLaunch) -> object:
    try:
        return await starter.run(start, State(agent_id="a1"))
    finally:
        starter.stop()


def test_command_that_is_not_there_has_a_shells_exit_code() -> None:
    text = "nosuch: not found in PATH"
    assert outcome_of(7, NotLaunched("lookup", text)) == ContainerEnded(7, 127, message=text)
    assert outcome_of(7, NotLaunched("fork", "why")) == LaunchFailed(
        7, TaskReason.LAUNCH_FAILED, "fork: why"
    )


def test_tasks_of_a_group_have_one_network_as_fast_as_any_of_them_wants() -> None:
    state = State(agent_id="a1")
    wishes = []
    for place, limit in enumerate((8_000, 16_000)):
        task = TaskDescription(
            task_id=f"t{place}",
            container=Container(Wanted(is_own=True, receive_bits_max=limit)),
            group=Group("pair", size=2, place=place),
        )
        apply_accepted(state, TaskAccepted(5 + place, "fw-1", "web", task))
    for place in range(2):
        description = state.tasks[5 + place].description
        wishes.append(network_config_of(Launch(5 + place, "fw-1", "web", description), state))
    assert wishes == [NetworkConfig(f"t{place}", (), 16_000, 0, shared="5") for place in range(2)]


def test_group_goes_on_without_a_task_that_it_can_do_without() -> None:
    asyncio.run(_begin_without_the_first())


async def _begin_without_the_first() -> None:
    state, gathering, starts = State(agent_id="a1"), GroupBarrier(), []
    for place in range(3):
        group = Group("trio", size=3, place=place, is_expendable=place == 0)
        task = TaskDescription(task_id=f"t{place}", group=group)
        apply_accepted(state, TaskAccepted(5 + place, "fw-1", "web", task))
        starts.append(PendingLaunch(Launch(5 + place, "fw-1", "web", task)))
    failing, early, late = starts
    waiting = asyncio.create_task(gathering.wait(early, state))
    await asyncio.sleep(0)
    gathering.leave(failing, state)
    assert not waiting.done()
    async with asyncio.timeout(10):
        await gathering.wait(late, state)
        await waiting
    for start in (early, late):
        gathering.leave(start, state)
    assert not gathering._gates
