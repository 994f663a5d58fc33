"""Assembles the agent's components and runs its startup, recovery and shutdown.

An `Agent` needs a running event loop and uses no global state.
"""

import asyncio
import os
import random
from collections.abc import Callable, Sequence
from functools import partial

import structlog

from agent.checkpoint import Checkpoint, CheckpointLoop, submit
from agent.config import (
    AgentConfig,
    join_address,
    parse_attributes,
    parse_reserved,
    split_address,
)
from agent.containerizer.host_features import name_tree
from agent.containerizer.interface import Containerizer, Exited
from agent.containerizer.linux.processes import read_start_ticks
from agent.containerizer.network.network import Network
from agent.containerizer.supervisor.log_trim import PAUSE_S_MAX, LogTrimmer
from agent.core.kills import PropagateExits
from agent.core.recovery import (
    KillExcessTasks,
    NameAgent,
    Recover,
    describe_excess_tasks,
    find_excess_tasks,
)
from agent.core.state import State
from agent.core.tasks import ContainerEnded, ContainerStarted
from agent.disk.gc import GarbageCollector
from agent.host_resources import new_agent_id
from agent.host_shutdown import stop_tasks
from agent.metrics_hooks import AgentHooks
from agent.paths import Paths
from agent.rpc.advertised_address import AdvertisedAddress
from agent.rpc.effects import EffectRunner
from agent.rpc.handlers import Handlers
from agent.rpc.join import AgentIdentity
from agent.rpc.master_session import Session
from agent.rpc.operator_server import OperatorServer
from agent.rpc.sandbox_files import SandboxFiles
from agent.tasks.group_barrier import clear_directories
from agent.tasks.launch import TaskStarter, ended_of
from agent.tasks.sandbox import list_permissions, restrict_sandboxes
from agent.usage.oversubscription import Oversubscription, choose_estimator
from agent.usage.series import Series
from agent.usage.statistics import Statistics
from observability.diagnosis.daemons import diagnose_agent
from protocol.errors import Broken, QuorateError
from protocol.messages.agent import RegisterAgent
from protocol.messages.link import LinkRole
from protocol.model.task_files import TASK_FILES
from protocol.model.task_permissions import ALLOWS
from protocol.resources import Resources, parse_resources
from protocol.support.decision import Refused
from protocol.support.fd_limit import bound_connections
from protocol.support.version import program_version
from protocol.transport.reconnecting_client import ConnectionTimeouts
from protocol.transport.server import Server, ServerConfig
from rlog.apply.loop import ApplyLoop
from rlog.log import Log

log = structlog.get_logger()

POLL_S = 0.05


class InsufficientResources(QuorateError):
    """The configured resources are smaller than the running tasks' allocations."""


async def fit_tasks(loop: CheckpointLoop, resources: Resources, *, is_draining: bool) -> None:
    """Wait until all tasks fit into `resources`. The master rejects the registration otherwise.

    Raises: InsufficientResources if some tasks do not fit and `is_draining` is false.
    """
    excess = find_excess_tasks(loop.state, resources)
    if not excess:
        return
    if not is_draining:
        raise InsufficientResources(describe_excess_tasks(loop.state, resources, excess))
    log.warning("killing tasks that exceed the agent's resources", tasks=len(excess))
    await submit(loop, KillExcessTasks(resources))
    while find_excess_tasks(loop.state, resources):  # noqa: ASYNC110 - tasks exit asynchronously
        await asyncio.sleep(POLL_S)


class Agent:
    """Recovers from its checkpoint, adopts running containers and serves the leading master.

    `config` must contain the hostname, boot id, resources and advertised host, because this class
    detects nothing. If `follows_address` is set, the advertised host later follows the local
    address of the connections to the masters. `on_broken` is called once if the process must stop.
    Containers keep running in that case.
    """

    def __init__(
        self,
        config: AgentConfig,
        containerizer: Containerizer,
        replicated: Log,
        clock_ns: Callable[[], int],
        rng: random.Random,
        *,
        hooks: AgentHooks,
    ) -> None:
        self.address = ""  # host:port of the agent's own server, set by `start`
        self.follows_address = False
        self.on_broken: Callable[[Broken], None] = lambda error: None
        self.watches_ports = False  # Whether to look for ports that other programs hold.
        self.stores_usage = False  # Whether usage counting continues across restarts.
        self.metrics_entries: tuple[str, ...] = ()  # Announces the metrics listener, if any.
        self.gateway_entries: tuple[str, ...] = ()  # Announces the HTTP gateway, if any.
        self.ended_by_state: dict[str, int] = {}  # Counts since the start, kept by the hooks.
        self.paths = Paths(config.work_dir, config.disk_directories)
        self._config = config
        self._containerizer = containerizer
        self._clock_ns = clock_ns
        self._rng = rng
        self._hooks = hooks
        self._identity = AgentIdentity(config, self.paths)
        self._credentials = self._identity.credentials
        self._network = Network(
            str(self.paths.network),
            name_tree(str(self.paths.work_dir)),
            config.network_subnet,
            config.network_nameservers,
        )
        self._starter = TaskStarter(config, self.paths, containerizer, self._network, hooks)
        self._effects = EffectRunner(self._starter, containerizer, self._network, self.paths, hooks)
        self._loop: CheckpointLoop = ApplyLoop(
            Checkpoint(int(config.kill_grace_s * 1e9)),
            replicated,
            self._effects.perform,
            clock_ns,
            hooks,
        )
        self._effects.loop = self._starter.executor_server.loop = self._loop
        self._server: Server | None = None
        self._operators: OperatorServer
        self._oversubscription: Oversubscription | None = None
        self._session: Session | None = None
        self._background_tasks: list[asyncio.Task[None]] = []

    @property
    def state(self) -> State:
        """The agent's head state, for inspection by tests and the simulation."""
        return self._loop.state

    def explain_unready(self) -> str:
        """Return why the agent cannot receive tasks, or "" if it can."""
        if not self.address:
            return "the agent is recovering its tasks"
        is_registered = self._session is not None and self._session.is_registered
        return "" if is_registered else "the agent is not registered with a leading master"

    async def start(self) -> None:
        """Recover, start listening and connect to the leading master.

        Raises: QuorateError or OSError, with a message for the operator.
        """
        config = self._config
        await self._open_checkpoint()
        agent_id = self._loop.state.agent_id
        session = self._open_session(agent_id)
        statistics = Statistics(
            containerizer=self._containerizer,
            loop=self._loop,
            session=session,
            hooks=self._hooks,
            interval_s=config.usage_interval_s,
            paths=self.paths,
            clock_ns=self._clock_ns,
        )
        statistics.resume(is_stored=self.stores_usage)

        def on_container_exit(container: str, exited: Exited) -> None:
            statistics.on_container_exit(int(container), exited.usage)
            self._effects.on_container_exit(container, exited)

        self._containerizer.on_exit = on_container_exit
        await self._containerizer.start()
        log.info("containers ready", isolation=",".join(self._containerizer.isolation) or "none")
        for reduction in self._containerizer.reductions:
            log.warning("container isolation is reduced", reduction=reduction)
        self._starter.open()
        await self._recover_network()
        await self._recover(statistics)
        self._effects.check_runner.open()
        self._oversubscription = Oversubscription(
            loop=self._loop,
            containerizer=self._containerizer,
            paths=self.paths,
            hooks=self._hooks,
            estimator=choose_estimator(config),
        )
        statistics.on_sweep = self._oversubscription.update
        self.address = await self._listen(agent_id, statistics.series)
        self._connect_handlers(session, statistics)
        await self._watch_ports(session)
        collector = GarbageCollector(
            config, self.paths, self._starter.provisioner, self._starter.disk, self._clock_ns
        )
        coroutines = (
            statistics.run(),
            self._trim_outputs(),
            collector.collect(self._loop, self._hooks),
            collector.watch_disk(self._loop),
            collector.watch_full_disk(self._loop),
            self._network.repair_periodically(),
        )
        self._background_tasks += map(asyncio.create_task, coroutines)
        session.start()

    def _connect_handlers(self, session: Session, statistics: Statistics) -> None:
        handlers = Handlers(self._loop, session, self._build_registration())
        handlers.on_registered = statistics.backlog.requeue
        handlers.on_usage_counted = statistics.backlog.acknowledge
        self._starter.find_host = lambda: split_address(self.address)[0]
        handlers.on_framework_message = self._starter.executor_server.forward_message
        self._starter.executor_server.on_framework_message = session.send_framework_message
        if self.follows_address:
            self._follow_address(session, handlers)

    async def _watch_ports(self, session: Session) -> None:
        """Report the ports that other programs hold, starting with the first registration."""
        if not self.watches_ports:
            return
        ports = self._starter.busy_ports
        ports.on_change = session.report_busy_ports
        offered = parse_resources(self._config.resources).ranges.get("ports", ())
        await ports.open(offered, self._loop.state)
        self._background_tasks.append(asyncio.create_task(ports.watch(lambda: self._loop.state)))

    def _follow_address(self, session: Session, handlers: Handlers) -> None:
        assert self._server is not None
        advertised = AdvertisedAddress(*split_address(self.address), lambda: session.local_hosts)

        def find_address() -> str:
            self.address = advertised.refresh()
            return self.address

        handlers.find_address = find_address
        listen_host = split_address(self._config.listen, port_min=0)[0]
        following = advertised.follow(self._server, listen_host, handlers.register)
        self._background_tasks.append(asyncio.create_task(following))

    async def stop_tasks(self, announce_wait: Callable[[float], None]) -> None:
        """Drop further launches and stop all tasks, because the host is shutting down."""
        assert self._session is not None
        self._session.report_host_shutdown()
        await stop_tasks(self._loop, announce_wait)

    async def stop(self) -> None:
        """Stop immediately. Tasks keep running and are adopted at the next start."""
        for task in self._background_tasks:
            task.cancel()
        if self._background_tasks:
            await asyncio.wait(self._background_tasks)
        if self._oversubscription is not None:
            self._oversubscription.stop()
        if self._session is not None:
            await self._session.stop()
        if self._server is not None:
            self._operators.stop()
            await self._server.stop()
        await self._effects.stop()
        await self._containerizer.stop()
        await self._network.stop()
        await self._loop.stop()

    def _build_registration(self) -> RegisterAgent:
        """Build the registration message, without the tasks and volumes."""
        config = self._config
        return RegisterAgent(
            agent_id=self._loop.state.agent_id,
            hostname=config.hostname,
            address=self.address,
            resources=parse_resources(config.resources),
            attributes=parse_attributes(config.attributes),
            boot_id=config.boot_id,
            version=program_version(),
            isolation=(
                *self._containerizer.isolation,
                self._starter.disk.name,
                *(ALLOWS + each for each in list_permissions(config.allow, config.user)),
                TASK_FILES,
                *self.metrics_entries,
                *self.gateway_entries,
            ),
            reserved=parse_reserved(config.reserved),
            can_resize=True,
            can_lend=True,
            keeps_volumes=True,
            estimates=config.slack != "none",
        )

    async def _open_checkpoint(self) -> None:
        """Replay the checkpoint and wait until it accepts commands. Assign an id on first start."""
        led: asyncio.Future[Broken | None] = asyncio.get_running_loop().create_future()

        def on_lead(term: int) -> None:
            if not led.done():
                led.set_result(None)

        def on_broken(error: Broken) -> None:
            if led.done():
                self.on_broken(error)
            else:
                led.set_result(error)  # Not an exception, which would be logged if `start` raises.

        self._loop.on_lead = on_lead
        self._loop.on_broken = on_broken
        await self._loop.start()
        if (failure := await led) is not None:
            raise failure
        if not self._loop.state.agent_id:
            name = new_agent_id(self._config.hostname, self._rng.getrandbits(24))
            await self._submit_startup_command(NameAgent(name))
            log.info("agent named", agent=name)

    async def _recover_network(self) -> None:
        """Rebuild the bridge network for the containers that may still be running."""
        state = self._loop.state
        live = [state.tasks[launch] for launch in state.live.values()]
        if state.boot_id != self._config.boot_id:
            live = []
        pids = {
            str(record.launch): record.newest.pid
            if record.is_started and read_start_ticks(record.newest.pid) == record.start_ticks
            else 0
            for record in live
        }
        try:
            await self._network.recover(pids)
        except OSError as error:
            log.error("cannot rebuild the container network", reason=str(error))

    async def _recover(self, statistics: Statistics) -> None:
        """Adopt the container of every non-terminal launch and report the results to the core."""
        state, config = self._loop.state, self._config
        live = list(state.live.values())
        has_mounts = any("mnt" in each for each in self._containerizer.isolation)
        mode = restrict_sandboxes(self.paths, live, has_mounts=has_mounts)
        self._starter.secret_copies.mode = mode
        found: list[ContainerStarted | ContainerEnded] = []
        if live and state.boot_id != config.boot_id:
            log.warning("the host rebooted; its tasks are lost", tasks=len(live))
        for launch in live:
            container = await self._containerizer.adopt(str(launch))
            if isinstance(container, Exited):
                found.append(ended_of(launch, container))
                statistics.on_container_exit(launch, container.usage)
            elif container is not None:
                found.append(ContainerStarted(launch, container.pid, container.start_ticks))
        await self._submit_startup_command(Recover(config.boot_id, tuple(found)))
        running = sum(isinstance(finding, ContainerStarted) for finding in found)
        if live:
            log.info("tasks recovered", tasks=len(live), running=running)
        for launch in live:
            record = state.tasks.get(launch)
            if record is not None and record.is_ended:
                self._effects.log_terminal_status(record.newest)
        await self._submit_startup_command(PropagateExits())
        self._starter.executor_server.recover(state)
        await self._remove_orphans()
        resources = parse_resources(config.resources)
        await fit_tasks(self._loop, resources, is_draining=config.drain)

    async def _remove_orphans(self) -> None:
        """Kill or remove containers that are not in the checkpoint."""
        tasks = self._loop.state.tasks
        clear_directories(self.paths, tasks)
        for name in sorted(_list(self.paths.containers)):
            if name.isdecimal() and int(name) not in tasks:
                if not isinstance(await self._containerizer.adopt(name), Exited | None):
                    log.warning("killing an orphaned container", container=name)
                    await self._containerizer.kill(name, 0.0)
                else:
                    await self._containerizer.destroy(name)

    async def _submit_startup_command(self, command: NameAgent | Recover | PropagateExits) -> None:
        reply = await submit(self._loop, command)
        assert not isinstance(reply, Refused), reply

    def _open_session(self, agent_id: str) -> Session:
        config = self._config
        identity = self._identity.identify(agent_id)
        timeouts = ConnectionTimeouts(silence_s=config.silence_s)
        origin = self._loop.state.origin
        session = Session(config.masters, identity, self._rng, timeouts, self._hooks, origin=origin)
        if self._identity.may_join:
            session.join = partial(self._identity.join, agent_id)
        session.rejoin = partial(self._identity.rejoin, agent_id)
        session.on_accepted = self._identity.note_accepted
        session.on_revoked = self._identity.note_revoked
        self._starter.secret_sources.ask_masters = session.secrets.fetch
        self._starter.uploads.ask_masters = session.contents.fetch
        self._session = self._effects.session = session
        return session

    async def _listen(self, agent_id: str, series: Series) -> str:
        config = self._config
        host, port = split_address(config.listen, port_min=0)
        server_config = ServerConfig(
            name=agent_id,
            cluster=config.cluster,
            credentials=self._credentials,
            is_insecure=config.insecure,
            heartbeat_s=config.heartbeat_s,
            silence_s=config.silence_s,
            connections_max=bound_connections(1024),
            connections_per_ip_max=256,
        )
        assert self._session is not None
        grants = self._session.grants
        files = SandboxFiles(self.paths, lambda: self._loop.state)
        self._operators = OperatorServer(
            files, self._containerizer, lambda: self._loop.state, series, grants
        )
        self._server = Server(server_config, {LinkRole.OPERATOR: self._operators}, directory=grants)
        self._operators.ended_by_state = self.ended_by_state
        self._operators.is_registered = lambda: not self.explain_unready()
        self._operators.diagnose = partial(diagnose_agent, config, self._server)
        actual_port = await self._server.start(host, port)
        return join_address(config.advertise or host, actual_port)

    async def _trim_outputs(self) -> None:
        """Periodically trim the tasks' stdout and stderr to their size limit."""
        trimmer = LogTrimmer(str(self.paths.containers))
        running = asyncio.get_running_loop()
        while True:
            try:
                pause_s = await running.run_in_executor(None, trimmer.sweep)
            except OSError as error:
                log.warning("cannot trim task output", reason=str(error))
                pause_s = PAUSE_S_MAX
            await asyncio.sleep(pause_s)


def _list(directory: os.PathLike[str]) -> Sequence[str]:
    try:
        return os.listdir(directory)
    except FileNotFoundError:
        return ()
