"""Real masters, simulated agents and your schedulers in one process, on virtual time."""

import asyncio
import contextlib
import os
import random
import tempfile
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Mapping, MutableMapping
from typing import Any, Generic, TypeVar

import structlog

from master.config import MasterConfig
from master.master import Master
from protocol.credentials import Credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import OperatorMessage
from protocol.messages.values import Attribute
from protocol.resources import parse_resources
from protocol.security.handshake import LinkIdentity
from protocol.transport.operator_client import OperatorClient
from quorate.testing.agent import SimulatedAgent, SimulatedTask, run_command
from quorate.testing.loop import START_S, Process, VirtualLoop
from rlog.client.election import TTL_S
from schedulers.identity import Framework
from schedulers.sdk import DeclarativeScheduler, Replica, Term

SECRETS_KEY = "5a" * 32  # A fixed key keeps the log's bytes reproducible.
EPOCH_S = 1_767_225_600.0  # 2026-01-01 00:00:00 UTC, the wall clock at the start
RESOURCES = "cpus:4;mem:8GiB;disk:100GiB;ports:[31000-31999]"
POLL_S = 0.02
TIMEOUT_S = 120.0

S = TypeVar("S", bound=DeclarativeScheduler)
T = TypeVar("T")


class SimulatedReplica(Generic[S]):
    """A scheduler replica that runs as the process `host`."""

    def __init__(self, host: str, process: Process, replica: Replica[S]) -> None:
        self.host, self.replica = host, replica
        self._process = process

    @property
    def scheduler(self) -> S | None:
        """The scheduler, while the process runs and considers itself the leader."""
        is_running = not self._process.is_dead and not self._process.paused_until_s
        return self.replica.scheduler if is_running else None


class SimulatedCluster:
    """The cluster that `simulate` passes to a scenario.

    Every process has a host name: masters are `m1`, `m2`, …, agents `a1`, `a2`, … and replicas
    `s1`, `s2`, …. `kill`, `pause` and `isolate` take these names. Set `on_launch` to decide how
    each new task behaves, and `on_kill` to see each task when its first kill reaches the agent.
    `launches` lists every task that has started.
    """

    def __init__(self, loop: VirtualLoop, directory: str, masters: int, epoch_s: float) -> None:
        self.rng = loop.rng
        self.masters = [f"m{number + 1}" for number in range(masters)]
        self.agents: list[SimulatedAgent] = []
        self.replicas: list[SimulatedReplica[Any]] = []
        self.launches: list[SimulatedTask] = []
        self.on_launch: Callable[[SimulatedTask], None] = run_command
        self.on_kill: Callable[[SimulatedTask], None] = lambda task: None
        self._loop, self._directory, self._epoch_s = loop, directory, epoch_s
        self._addresses = tuple(f"{host}:7000" for host in self.masters)
        self._processes: dict[str, Process] = {}
        self._daemons: dict[str, Master] = {}
        self._errors: list[BaseException] = []

    def now(self) -> float:
        """Return the virtual wall clock, in seconds since the epoch."""
        return self._epoch_s + self._loop.time() - START_S

    @property
    def tasks(self) -> list[SimulatedTask]:
        """The tasks that are running."""
        return [task for agent in self.agents for task in agent.tasks]

    def framework(self, name: str = "test", **options: Any) -> Framework:
        """Return a `Framework` that connects to this cluster."""
        return Framework(name, masters=",".join(self._addresses), **options)

    def add_agent(
        self,
        resources: str = RESOURCES,
        attributes: Mapping[str, str] | None = None,
        permissions: tuple[str, ...] = (),
    ) -> SimulatedAgent:
        """Start another agent. It grants tasks the `permissions`, such as `path:/data`."""
        host = f"a{len(self.agents) + 1}"
        listed = tuple(Attribute(name, value) for name, value in (attributes or {}).items())
        arguments = (host, self._addresses, parse_resources(resources), listed)

        def start() -> SimulatedAgent:
            return SimulatedAgent(
                *arguments,
                on_launch=self._launched,
                on_kill=self._killed,
                now=self.now,
                rng=self.rng,
                permissions=permissions,
            )

        agent = self._new_process(host).enter().run(start)
        self.agents.append(agent)
        return agent

    async def reboot(self, host: str, down_s: float = 5.0) -> None:
        """Kill an agent with its tasks, start it after `down_s`, and wait until it has registered.

        The agent keeps its volumes, and reports the tasks with the reason `AGENT_RESTARTED`.
        """
        agent = next((each for each in self.agents if each.name == host), None)
        if agent is None:
            names = ", ".join(each.name for each in self.agents)
            raise ValueError(f"there is no agent {host!r}; use one of {names}")
        self.kill(host)
        await asyncio.sleep(down_s)
        self._new_process(host).enter().run(agent.boot)
        await self.until(lambda: agent.is_registered)

    def start_replica(
        self,
        make_scheduler: Callable[[Term], S],
        framework: Framework | None = None,
        *,
        lease_s: float = TTL_S,
        takes_up_roles: bool = False,
    ) -> SimulatedReplica[S]:
        """Start one more replica of a declarative scheduler."""
        host, framework = f"s{len(self.replicas) + 1}", framework or self.framework()
        replica = Replica(
            framework,
            make_scheduler,
            lease_s=lease_s,
            now=self.now,
            rng=self.rng,
            takes_up_roles=takes_up_roles,
        )
        self.spawn(host, replica.run())
        self.replicas.append(SimulatedReplica(host, self._processes[host], replica))
        return self.replicas[-1]

    def spawn(self, host: str, program: Coroutine[Any, Any, object]) -> None:
        """Run a coroutine, such as `Driver.run()`, as a process. Its exception fails the test."""
        self._loop.spawn(self._new_process(host), program).add_done_callback(self._ended)

    def start_master(self, host: str) -> None:
        """Start a master again after `kill`, with the data that it had written."""
        config = MasterConfig(
            listen=f"{host}:7000",
            peers=self._addresses,
            data_dir=os.path.join(self._directory, host),
            insecure=True,
            secrets_key=os.path.join(self._directory, "secrets.key"),
        )
        os.makedirs(config.data_dir, exist_ok=True)
        with open(config.secrets_key, "w", encoding="ascii") as file:
            file.write(SECRETS_KEY)

        async def start() -> None:
            master = self._daemons[host] = Master(config, lambda: int(self.now() * 1e9), self.rng)
            master.on_broken = self._errors.append
            await master.start()

        self.spawn(host, start())

    async def leading_master(self) -> str:
        """Wait until a master leads, and return its host."""
        return await self.until(
            lambda: next((host for host, each in self._daemons.items() if each.is_leading), None)
        )

    async def leading_replica(self) -> SimulatedReplica[Any]:
        """Wait until a replica leads and is subscribed, and return it."""

        def find() -> SimulatedReplica[Any] | None:
            leading = [r for r in self.replicas if r.scheduler and r.scheduler.is_subscribed]
            return leading[0] if len(leading) == 1 else None

        return await self.until(find)

    async def scheduler(self) -> Any:
        """Wait until a replica leads and is subscribed, and return its scheduler."""
        return (await self.leading_replica()).scheduler

    async def ask(self, request: OperatorMessage) -> OperatorMessage:
        """Send an operator request, such as `DrainAgent`, and return the response."""
        identity = LinkIdentity(LinkRole.OPERATOR, "test", "", Credentials.insecure())
        client = await OperatorClient.connect(self._addresses, identity, TIMEOUT_S, self.rng)
        try:
            return await client.ask(request)
        finally:
            await client.close()

    async def until(self, condition: Callable[[], T | None], timeout_s: float = TIMEOUT_S) -> T:
        """Let virtual time pass until `condition` returns a true value, and return that value.

        Raises: TimeoutError; the exception of a process that has failed.
        """
        deadline = self.now() + timeout_s
        while True:
            self._raise_failure()
            if value := condition():
                return value
            if self.now() > deadline:
                raise TimeoutError(
                    f"the condition did not hold within {timeout_s:g} virtual seconds"
                )
            await asyncio.sleep(POLL_S)

    def kill(self, host: str) -> None:
        """End a process as SIGKILL does. A killed agent takes its tasks with it, silently."""
        self._loop.kill(self._process_of(host))
        if master := self._daemons.pop(host, None):
            master._log.abandon()
        for agent in self.agents:
            for task in agent.tasks if agent.name == host else ():
                task.ended_at = self.now()

    def pause(self, host: str, duration_s: float) -> None:
        """Stop a process for a while, as SIGSTOP does."""
        self._loop.pause(self._process_of(host), duration_s)

    def isolate(self, host: str) -> None:
        """Cut a host off from all others, except the scenario itself, until `heal`."""
        self._process_of(host)
        for other in self._processes:
            if other not in (host, "test"):
                self._loop.network.block(host, other)
                self._loop.network.block(other, host)

    def heal(self) -> None:
        """End all partitions."""
        self._loop.network.heal()

    def _process_of(self, host: str) -> Process:
        if host not in self._processes:
            raise ValueError(f"there is no host {host!r}; use one of {', '.join(self._processes)}")
        return self._processes[host]

    def _new_process(self, host: str) -> Process:
        if host in self._processes and not self._processes[host].is_dead:
            raise ValueError(f"a process is already running on {host}; kill it or use another name")
        process = self._processes[host] = Process(host)
        return process

    def _launched(self, task: SimulatedTask) -> None:
        self.launches.append(task)
        self.on_launch(task)

    def _killed(self, task: SimulatedTask) -> None:
        self.on_kill(task)

    def _ended(self, task: "asyncio.Task[object]") -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self._errors.append(error)

    def _raise_failure(self) -> None:
        if self._errors:
            raise self._errors[0]
        if self._loop.failures:
            raise RuntimeError(self._loop.failures[0])

    async def _play(self, scenario: Callable[["SimulatedCluster"], Awaitable[T]], agents: int) -> T:
        for host in self.masters:
            self.start_master(host)
        for _ in range(agents):
            self.add_agent()
        await self.leading_master()
        await self.until(lambda: all(agent.is_registered for agent in self.agents))
        result = await scenario(self)
        self._raise_failure()
        return result

    def _close(self) -> None:
        for host in list(self._daemons):
            self.kill(host)
        self._loop.discard()


def simulate(
    scenario: Callable[[SimulatedCluster], Awaitable[T]],
    *,
    masters: int = 1,
    agents: int = 3,
    seed: int = 1,
    epoch_s: float = EPOCH_S,
) -> T:
    """Start a cluster, await `scenario(cluster)` and return its result.

    `asyncio.sleep` takes no real time in it, and the network is simulated. Each agent has 4 CPUs,
    8 GiB of memory, 100 GiB of disk and 1,000 ports. `seed` determines all delays, and `epoch_s` is
    the wall clock at the start. Call this from synchronous code.
    """
    if masters < 1:
        raise ValueError(f"masters is {masters}; a cluster needs at least one")
    loop = VirtualLoop(random.Random(seed))
    in_memory = "/dev/shm" if os.path.isdir("/dev/shm") else None  # noqa: S108 - a private folder
    with tempfile.TemporaryDirectory(prefix="quorate-", dir=in_memory) as directory, _no_logs():
        cluster = SimulatedCluster(loop, directory, masters, epoch_s)
        try:
            process = cluster._new_process("test")
            return loop.run_until_complete(loop.spawn(process, cluster._play(scenario, agents)))
        finally:
            cluster._close()


@contextlib.contextmanager
def _no_logs() -> Iterator[None]:
    """Print only errors, since the masters log every election and registration."""

    def drop(_: object, level: str, line: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
        if level not in ("error", "critical"):
            raise structlog.DropEvent
        return line

    before = structlog.get_config() if structlog.is_configured() else None
    renderer = structlog.dev.ConsoleRenderer(
        colors=False, exception_formatter=structlog.dev.plain_traceback
    )
    structlog.configure(processors=[drop, renderer], cache_logger_on_first_use=False)
    try:
        yield
    finally:
        structlog.reset_defaults()
        if before is not None:
            structlog.configure(**before)
