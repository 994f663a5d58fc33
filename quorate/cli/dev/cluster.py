"""Run a complete cluster as child processes, for `quorate dev`, the demo and tests."""

import asyncio
import contextlib
import os
import shutil
import time
from collections.abc import Iterable, Sequence
from pathlib import Path

from protocol.errors import QuorateError
from protocol.messages.operator import (
    Done,
    ListAgents,
    ListFrameworks,
    ListTasks,
    RemoveFramework,
    TaskView,
)
from protocol.security.secrets_key import new_key_file
from protocol.support.private_files import replace_private
from quorate.cli.client import ask, fetch_list, query_all_masters
from quorate.cli.commands.deploy.plan import (
    AGENT_METRICS_PORT,
    CONSOLE_PORT,
    MASTER_METRICS_PORT,
    SCHEDULER,
)
from quorate.cli.commands.deploy.templates import SCHEDULER_CONFIG, SECRETS_KEY
from quorate.cli.dev.processes import (
    Child,
    free_ports,
    kill_leftovers,
    remove_cgroups,
    remove_network,
    stop_all,
)
from quorate.cli.dev.schedulers import Addresses, format_config
from quorate.cli.dev.security import EnforcedRules, SharedCredentials
from quorate.cli.target import CommandError, Target
from quorate.schedulers.kinds import KINDS

POLL_S = 0.03
START_S_MAX = 60.0  # A cluster that is not ready after this time has failed to start.
DRAIN_S_MAX = 4.0  # Tasks that still run after this time are killed directly.
SWEEPS_MAX = 5
FOR_AGENTS = "agents."  # The prefix of a setting that applies to agents.
TASK_PORTS_FROM, TASK_PORTS = 31_000, 200  # Agents on one host must offer disjoint port ranges.
AGENT_HTTP_PORT = 5051


class EmbeddedCluster:
    """Masters and agents on loopback ports, with all their files in one directory."""

    def __init__(
        self,
        masters: int,
        agents: int,
        directory: Path,
        port: int = 0,
        resources: str = "",
        settings: Sequence[str] = (),
        task_ports_from: int = TASK_PORTS_FROM,
        *,
        is_secure: bool = False,
        has_console: bool = False,
        has_metrics: bool = False,
    ) -> None:
        """`resources` gives each agent's resources, without ports. The default divides the host.

        `settings` are `--set` values for the masters, or for the agents if prefixed with `agents.`.
        With `is_secure`, the cluster requires TLS and enforces access rules. With `has_console`,
        the first master serves the web console at the address `console`, and the agents serve the
        Mesos agent API at `agent_gateways`. With `has_metrics`, every daemon serves metrics.
        """
        self.directory = directory
        self.schedulers: dict[str, Child] = {}  # The processes that run schedulers, by name.
        self.scheduler_addresses: dict[str, Addresses] = {}  # By kind.
        self._has_metrics = has_metrics
        self._task_ports_from, self._has_usual_ports = task_ports_from, bool(port)
        ports = free_ports(masters, port)
        self._chosen_ports = set(ports)
        self.addresses = tuple(f"127.0.0.1:{each}" for each in ports)
        self._security = (EnforcedRules if is_secure else SharedCredentials)(directory)
        self.target = Target(self.addresses, str(self._security.path))
        self.console = self._choose_address(CONSOLE_PORT) if has_console else ""
        self.agent_gateways = [
            self._choose_address(AGENT_HTTP_PORT) for _ in range(agents * has_console)
        ]
        self.master_metrics = [
            self._choose_address(MASTER_METRICS_PORT) for _ in range(masters * has_metrics)
        ]
        # True selects the agents' settings.
        self._settings: dict[bool, list[str]] = {True: [], False: []}
        for each in settings:
            setting = each.removeprefix(FOR_AGENTS)
            self._settings[setting != each] += ("--set", setting)
        self.masters = [self._master(index) for index in range(masters)]
        self.agents = [
            self._agent(index, resources or share_host(agents, directory))
            for index in range(agents)
        ]

    @property
    def children(self) -> Sequence[Child]:
        return [*self.masters, *self.agents, *self.schedulers.values()]

    async def start(self) -> None:
        """Start all daemons, and wait until there is a leader and every agent has registered.

        Raises: CommandError with the log of the daemon that failed.
        """
        self.directory.mkdir(parents=True, exist_ok=True)
        self._security.write_files()
        if not (self.directory / SECRETS_KEY).exists():  # The log of an earlier run needs its key.
            replace_private(self.directory / SECRETS_KEY, new_key_file())
        for child in self.children:
            child.start()
        await self.settle()
        await self._security.grant_rules(self.target)

    async def start_schedulers(self, kinds: Iterable[str] = KINDS) -> None:
        """Start `quorate scheduler`, and wait until each kind has subscribed.

        Raises: CommandError.
        """
        for kind in map(KINDS.__getitem__, kinds):
            http = self._choose_address(kind.port) if self._has_usual_ports else "127.0.0.1:0"
            metrics = self._choose_address(kind.metrics_port) if self._has_metrics else ""
            self.scheduler_addresses[kind.name] = Addresses(http, metrics)
        path, log = self.directory / SCHEDULER_CONFIG, self.directory / f"{SCHEDULER}.log"
        path.write_text(format_config(self.target, self.scheduler_addresses), encoding="utf-8")
        child = Child(SCHEDULER, "quorate.cli", [SCHEDULER, "--config", str(path)], log)
        self.schedulers[SCHEDULER] = child
        child.start()
        await self.settle()

    async def settle(self) -> None:
        """Wait until every running master responds, and agents and schedulers have registered.

        Raises: CommandError.
        """
        deadline_s = time.monotonic() + START_S_MAX
        missing = "no leader"
        while time.monotonic() < deadline_s:
            for child in self.children:
                if child.has_failed:
                    raise CommandError(f"{child.name} exited unexpectedly:\n{child.tail()}")
            try:
                missing = await self._find_missing()
            except QuorateError as error:
                missing = str(error)
            if not missing:
                return
            await asyncio.sleep(POLL_S)
        raise CommandError(
            f"the cluster was not ready within {START_S_MAX:.0f} s: {missing}\n{self.tails()}"
        )

    async def _find_missing(self) -> str:
        agents = await fetch_list(self.target, ListAgents())
        connected = sum(agent.state == "connected" for agent in agents)
        wanted = sum(child.is_running or child.has_failed for child in self.agents)
        if connected < wanted:
            return f"{connected} of {wanted} agents are connected"
        if any(child.is_running for child in self.schedulers.values()):
            frameworks = await fetch_list(self.target, ListFrameworks())
            subscribed = {each.name for each in frameworks if each.state == "connected"}
            if waiting := self.scheduler_addresses.keys() - subscribed:
                return f"the scheduler {min(waiting)} has not subscribed"
        masters = await query_all_masters(self.target)
        reachable = sum(master.is_reachable for master in masters)
        wanted = sum(child.is_running for child in self.masters)
        return f"{reachable} of {wanted} masters respond" if reachable < wanted else ""

    async def list_tasks(self, *, is_all: bool = False) -> Sequence[TaskView]:
        return await fetch_list(self.target, ListTasks(all=is_all))

    async def leader(self) -> int | None:
        """Return the leader's index in `masters`, or None if there is no leader."""
        for view in await query_all_masters(self.target):
            if view.role == "leader":
                return self.addresses.index(view.address)
        return None

    async def stop(self) -> None:
        """Stop all tasks, agents and masters, leaving no process or cgroup behind."""
        stop_all(self.schedulers.values())  # They would replace the tasks.
        # `stop_now` kills any task that has not ended in time.
        with contextlib.suppress(QuorateError, CommandError, TimeoutError):
            await asyncio.wait_for(self._end_tasks(), DRAIN_S_MAX)
        self.stop_now()

    def stop_now(self) -> None:
        """Kill all processes directly, without using the masters."""
        stop_all([*self.schedulers.values(), *self.agents])
        stop_all(self.masters)
        for _ in range(SWEEPS_MAX):  # A launcher may fork during a scan.
            if not kill_leftovers(self.directory):
                break
        for child in self.agents:
            remove_cgroups(self.directory / child.name)
            remove_network(self.directory / child.name)

    def tails(self) -> str:
        """Return the last log lines of every daemon."""
        return "\n".join(f"--- {child.log}\n{child.tail()}" for child in self.children)

    async def _end_tasks(self) -> None:
        for view in await fetch_list(self.target, ListFrameworks()):
            await ask(self.target, RemoveFramework(framework_id=view.framework_id), Done)
        while await self.list_tasks():  # noqa: ASYNC110 - The tasks run in other processes.
            await asyncio.sleep(POLL_S)

    def _choose_address(self, usual_port: int) -> str:
        """Return an address that is free and that no daemon of this cluster is about to bind."""
        ports = free_ports(len(self._chosen_ports) + 1, usual_port if self._has_usual_ports else 0)
        port = next(each for each in ports if each not in self._chosen_ports)
        self._chosen_ports.add(port)
        return f"127.0.0.1:{port}"

    def _master(self, index: int) -> Child:
        name = f"m{index + 1}"
        arguments = [
            *("--listen", self.addresses[index]),
            *("--peers", ",".join(self.addresses)),
            *("--data-dir", str(self.directory / name)),
            *self._security.master_flags,
            *(("--http", self.console) if self.console and not index else ()),
            *(("--metrics", self.master_metrics[index]) if self.master_metrics else ()),
            *("--set", f"secrets_key={self.directory / SECRETS_KEY}"),
            *self._settings[False],
        ]
        return Child(name, "master", arguments, self.directory / f"{name}.log")

    def _agent(self, index: int, resources: str) -> Child:
        name = f"a{index + 1}"
        port = self._task_ports_from + index * TASK_PORTS
        arguments = [
            *("--masters", ",".join(self.addresses)),
            *("--work-dir", str(self.directory / name)),
            *self._security.agent_flags,
            *("--hostname", name),
            *(("--http", self.agent_gateways[index]) if self.agent_gateways else ()),
            *(("--metrics", self._choose_address(AGENT_METRICS_PORT)) if self._has_metrics else ()),
            # Allow tasks to fetch from local addresses in a development cluster.
            *("--set", "fetch_blocked="),
            *("--set", "allow=user:*"),  # Allow tasks to run as any user.
            *("--resources", f"{resources};ports:[{port}-{port + TASK_PORTS - 1}]"),
            *self._settings[True],
        ]
        return Child(name, "agent", arguments, self.directory / f"{name}.log")


def share_host(agents: int, directory: Path) -> str:
    """Return the resources of one of `agents` agents that share this host equally."""
    cpus_milli = 1000 * (os.cpu_count() or 1) // agents
    memory_bytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    # Leave half of the memory to other programs.
    memory_mib = max(64, memory_bytes // 2 // agents >> 20)
    index = next(each for each in (directory, *directory.parents) if each.exists())
    disk_gib = shutil.disk_usage(index).free // 2 // agents >> 30
    disk = f";disk:{disk_gib}GiB" if disk_gib else ""
    return f"cpus:{cpus_milli / 1000:g};mem:{memory_mib}MiB{disk}"
