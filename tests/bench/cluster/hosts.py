"""Simulated agents: real sessions with the masters, tasks that run and end without containers."""

import asyncio
import multiprocessing
import os
import random
from collections.abc import Iterator, MutableSequence, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

import structlog
import uvloop

from agent.metrics_hooks import NullAgentHooks
from agent.rpc.master_session import Session
from protocol.credentials import load_credentials
from protocol.messages.agent import (
    AcknowledgeStatuses,
    AgentMessage,
    AgentUsage,
    Kill,
    KillTasks,
    Launch,
    LaunchTasks,
    RegisterAgent,
    WorkloadUsage,
)
from protocol.messages.link import LinkRole
from protocol.messages.values import TaskState, TaskStatus
from protocol.resources import Resources, parse_resources
from protocol.security.handshake import LinkIdentity
from protocol.transport.reconnecting_client import ConnectionTimeouts
from quorate.cli.target import Target

RESOURCES = parse_resources("cpus:64;mem:256GiB")
TASK_USAGE = {"cpu_ns": 250_000_000, "cpus_micro": 50_000, "working_set_bytes": 32 << 20}
CLUSTER = "quorate"
LOOK_S = 0.01
STARTING_MAX = 200  # at once: real agents prove who they are each with a processor of its own
NICENESS = 10  # real agents take no processor time from masters


@dataclass(frozen=True, slots=True)
class Hosts:
    """The agents of one process, and how many of them the newest leader they know has taken in."""

    pid: int
    registered: Sequence[int]  # under which epoch, and how many


class RegistrationProbe(NullAgentHooks):
    """Counts one agent in what its process shows of all."""

    def __init__(self, registered: MutableSequence[int]) -> None:
        self._registered = registered
        self._epoch = 0  # ours; 0: no leader knows this agent

    def registered(self, epoch: int) -> None:
        shown = self._registered
        if self._epoch == shown[0]:
            shown[1] -= bool(self._epoch)
        if epoch > shown[0]:
            shown[0], shown[1] = epoch, 0
        if epoch == shown[0]:
            shown[1] += bool(epoch)
        self._epoch = epoch


class Host:
    """One agent without a machine: a launched task runs at once, and ends when that is known,
    or stays.
    """

    def __init__(
        self,
        name: str,
        session: Session,
        resources: Resources = RESOURCES,
        *,
        do_tasks_stay: bool = False,
    ) -> None:
        self.name, self._resources = name, resources
        self._do_tasks_stay = do_tasks_stay
        self._session = session
        self._running: dict[int, TaskStatus] = {}
        self._usage: dict[int, WorkloadUsage] = {}
        session.on_leader = self._register
        session.on_message = self._received

    def report_usage(self, interval_s: float, number: int = 1) -> None:
        """Report a constant usage for each running task, now and then periodically."""
        rows = tuple(self._usage[launch] for launch in self._running)
        self._session.send_usage(AgentUsage(number=number, workloads=rows))
        asyncio.get_running_loop().call_later(interval_s, self.report_usage, interval_s, number + 1)

    def _register(self) -> None:
        tasks = tuple(self._running.values())
        self._session.register(
            RegisterAgent(
                agent_id=self.name, hostname=self.name, resources=self._resources, tasks=tasks
            )
        )

    def _received(self, message: AgentMessage, size_bytes: int) -> None:
        match message:
            case LaunchTasks(launches):
                self._session.send_statuses([self._start(launch) for launch in launches])
            case AcknowledgeStatuses() if self._do_tasks_stay:
                pass
            case AcknowledgeStatuses(acknowledgements):
                ended = [self._end(each.launch, each.sequence) for each in acknowledgements]
                self._session.send_statuses([status for status in ended if status is not None])
            case KillTasks(kills):
                self._session.send_statuses([self._kill(kill) for kill in kills])

    def _start(self, launch: Launch) -> TaskStatus:
        running = TaskStatus(
            framework_id=launch.framework_id,
            task_id=launch.description.task_id,
            agent_id=self.name,
            launch=launch.launch,
            sequence=1,
            state=TaskState.RUNNING,
        )
        if self._do_tasks_stay:
            self._usage[launch.launch] = WorkloadUsage(
                launch.framework_id, launch.role, launch.description.name, **TASK_USAGE
            )
        return self._running.setdefault(launch.launch, running)

    def _end(self, launch: int, sequence: int) -> TaskStatus | None:
        running = self._running.get(launch)
        if running is None or sequence > running.sequence:
            self._running.pop(launch, None)
            return None
        return _with_end(running, TaskState.FINISHED)

    def _kill(self, kill: Kill) -> TaskStatus:
        unknown = TaskStatus(kill.framework_id, kill.task_id, self.name, kill.launch, 1)
        return _with_end(self._running.get(kill.launch, unknown), TaskState.KILLED)


def _with_end(status: TaskStatus, state: TaskState) -> TaskStatus:
    return TaskStatus(
        framework_id=status.framework_id,
        task_id=status.task_id,
        agent_id=status.agent_id,
        launch=status.launch,
        sequence=2,
        state=state,
    )


async def host(
    target: Target,
    numbers: range,
    do_tasks_stay: bool,
    registered: MutableSequence[int],
    resources: Resources = RESOURCES,
    usage_interval_s: float = 0.0,
) -> None:
    """Be the agents of these numbers until the process is ended."""
    credentials, rng = load_credentials(target.credentials), random.Random(numbers.start)
    hosts, sessions = [], []
    for number in numbers:
        name = f"host-{number:05}"
        identity = LinkIdentity(LinkRole.AGENT, name, "agent", credentials, CLUSTER)
        probe = RegistrationProbe(registered)
        session = Session(target.masters, identity, rng, ConnectionTimeouts(), probe)
        hosts.append(Host(name, session, resources, do_tasks_stay=do_tasks_stay))
        sessions.append(session)
        session.start()
        if usage_interval_s:
            delay_s = rng.uniform(0, usage_interval_s)
            asyncio.get_running_loop().call_later(delay_s, hosts[-1].report_usage, usage_interval_s)
        while sum(not each.is_registered for each in sessions) > STARTING_MAX:  # noqa: ASYNC110
            await asyncio.sleep(LOOK_S)  # they come by themselves
    await asyncio.get_running_loop().create_future()


def be_hosts(
    target: Target,
    numbers: range,
    do_tasks_stay: bool,
    registered: MutableSequence[int],
    resources: Resources = RESOURCES,
    usage_interval_s: float = 0.0,
) -> None:
    os.nice(NICENESS)
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(host(target, numbers, do_tasks_stay, registered, resources, usage_interval_s))


@contextmanager
def hosts(
    target: Target,
    count: int,
    *,
    first: int = 0,
    do_tasks_stay: bool = False,
    resources: Resources = RESOURCES,
    usage_interval_s: float = 0.0,
) -> Iterator[Hosts]:
    """Run so many agents in one process, numbered from `first`."""
    spawn = multiprocessing.get_context("spawn")
    registered = spawn.RawArray("q", 2)
    numbers = range(first, first + count)
    process = spawn.Process(
        target=be_hosts,
        args=(target, numbers, do_tasks_stay, registered, resources, usage_interval_s),
        daemon=True,
    )
    process.start()
    try:
        yield Hosts(process.pid or 0, registered)
    finally:
        process.kill()
        process.join()


async def until_registered(
    crowds: Sequence[Hosts], agents: int, at_most_s: float, *, after: int = 0
) -> int:
    """Return the epoch of a leader that knows so many agents, newer than `after`.

    Asked of the agents: masters have enough to do. Raises: TimeoutError.
    """
    async with asyncio.timeout(at_most_s):
        while True:
            epoch = max(crowd.registered[0] for crowd in crowds)
            known = sum(crowd.registered[1] for crowd in crowds if crowd.registered[0] == epoch)
            if epoch > after and known >= agents:
                return epoch
            await asyncio.sleep(LOOK_S)  # they come by themselves
