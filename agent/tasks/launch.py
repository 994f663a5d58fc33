"""Takes an accepted launch through sandbox setup, fetching and networking to its container."""

import asyncio
import errno
import os
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import TypeAlias

import structlog

from agent.cgroups.stats import number_after
from agent.config import AgentConfig
from agent.containerizer.container import EXITS_OF_STEPS, describe_unrunnable
from agent.containerizer.interface import Containerizer, ContainerSpec, Exited, Started
from agent.containerizer.interface import LaunchFailed as NotLaunched
from agent.containerizer.network.endpoints import PortMapping
from agent.containerizer.network.network import Network, NetworkConfig
from agent.containerizer.supervisor.console import INPUT, TERMINAL
from agent.containerizer.supervisor.log_trim import HOLE_BYTES
from agent.core.executor_tasks import total_resources
from agent.core.kills import grace_of
from agent.core.state import State, TaskRecord
from agent.core.tasks import ContainerEnded, ContainerStarted, LaunchFailed
from agent.disk.enforcer import DiskEnforcer
from agent.executors.server import ExecutorServer
from agent.fetcher.fetcher import FetchFailed
from agent.images.runtime_config import apply_image
from agent.metrics_hooks import AgentHooks
from agent.paths import Paths, Sandbox
from agent.tasks.amounts import amounts_for
from agent.tasks.busy_ports import BusyPorts, PortInUse
from agent.tasks.environment import TOKEN, environment_of
from agent.tasks.file_placement import check_paths, place_files
from agent.tasks.group_barrier import GroupBarrier
from agent.tasks.mounts import Mounts, with_default_mounts
from agent.tasks.provisioner import PendingLaunch, Provisioner
from agent.tasks.refused_bind import explain_refused_bind
from agent.tasks.runtime import PythonRuntime, with_host_paths
from agent.tasks.sandbox import (
    Account,
    NoSuchUser,
    account_of,
    image_account_of,
    list_permissions,
    make_changes_dir,
    make_sandbox,
)
from agent.tasks.secret_copies import SecretCopies
from agent.tasks.secret_sources import SecretSources
from agent.tasks.uploads import UploadCache
from protocol.errors import Unavailable
from protocol.messages.agent import Launch
from protocol.messages.values import TaskDescription, TaskReason, TaskTotals
from protocol.model.port_mappings import resolve_published
from protocol.model.ranges import Ranges
from protocol.model.task import members_of
from protocol.model.task_permissions import find_forbidden
from protocol.resources import Resources

log = structlog.get_logger()

LAUNCHER_RETRY_S = 1.0
HOSTNAME_CHARS_MAX = 63
EVERY_PORT, NO_PORT = ((1, 65_535),), (0, 0)

Outcome: TypeAlias = ContainerStarted | ContainerEnded | LaunchFailed


class TaskStarter:
    """Prepares the sandbox, fetches files and starts the container. A launch gets one attempt."""

    def __init__(
        self,
        config: AgentConfig,
        paths: Paths,
        containerizer: Containerizer,
        network: Network,
        hooks: AgentHooks,
    ) -> None:
        self.find_host: Callable[[], str] = lambda: config.advertise  # The advertised host.
        self.busy_ports = BusyPorts()
        self._config = config
        self._allowed = list_permissions(config.allow, config.user)
        self._network = network
        self._runtime = PythonRuntime(paths.runtime)
        self._barrier = GroupBarrier()
        self.executor_server = ExecutorServer(paths)
        self._paths = paths
        self._containerizer = containerizer
        self._hooks = hooks
        self.disk = DiskEnforcer(paths)
        self.mounts = Mounts(paths, self.disk)
        self.secret_sources = SecretSources(config)
        self.secret_copies = SecretCopies(paths)
        self.uploads = UploadCache(paths.uploads)
        self.provisioner = Provisioner(config, paths, self.disk, hooks)

    async def run(self, start: PendingLaunch, state: State) -> Outcome:
        """Run a launch and return the command that reports its result. Only cancellation raises.

        `state` supplies the agent's id and the volumes that the launch may mount.
        """
        started_s = asyncio.get_running_loop().time()
        try:
            outcome = await self._prepare_and_launch(start, state)
        except Exception as error:
            log.exception("starting a container failed", launch=start.launch.launch)
            outcome = self._failed(start, "agent", f"the agent failed: {error!r}")
        finally:
            if start.launch.description.group.size:
                self._barrier.leave(start, state)
        if isinstance(outcome, ContainerStarted):
            self._hooks.container_started(asyncio.get_running_loop().time() - started_s)
        return outcome

    def open(self) -> None:
        """Open the caches, detect disk quota support and remove stale secrets.

        Raises: OSError.
        """
        self.provisioner.open()
        self.uploads.open()
        self.disk.open()
        self.secret_copies.sweep()

    def stop(self) -> None:
        """Stop fetching."""
        self.provisioner.stop()

    async def _prepare_and_launch(self, start: PendingLaunch, state: State) -> Outcome:
        launch, description = start.launch, start.launch.description
        path = self._paths.sandbox(launch.framework_id, description.task_id, launch.launch)
        sandbox = Sandbox(launch.framework_id, description.task_id, launch.launch, path)
        if not start.is_active:
            return self._failed(start, "cancelled", "")
        user = description.user or launch.user
        if forbidden := find_forbidden(description.container, self._allowed, user):
            text = f"the task requests {forbidden}, which this agent's `allow` setting forbids"
            return self._failed(start, "isolation", text)
        try:
            spec = await self._prepare(start, state, sandbox)
        except NoSuchUser as error:
            return self._failed(start, "user", str(error))
        except FetchFailed as error:
            return self._failed(start, "fetch", str(error), TaskReason.FETCH_FAILED)
        except OSError as error:
            return self._failed(start, "sandbox", f"cannot create the sandbox: {error}")
        except ValueError as error:
            return self._failed(start, "refused", str(error))
        try:
            await self.busy_ports.check(description)
            spec = await self._connect(start, state, spec)
        except PortInUse as error:
            return self._failed(start, "network", str(error))
        except OSError as error:
            text = f"cannot create the container's network: {error.strerror or error}"
            return self._failed(start, "network", text)
        try:
            if description.group.size:
                await self._barrier.wait(start, state)
            found = await self._launch(start, spec)
        finally:
            if spec.network >= 0:  # The container keeps the namespace alive.
                os.close(spec.network)
        if found is None:
            return self._failed(start, "cancelled", "")
        if isinstance(found, NotLaunched):
            # The task's command is at fault, not the agent.
            is_command = found.step in EXITS_OF_STEPS
            self._hooks.launch_failed("command" if is_command else "launcher")
        return outcome_of(launch.launch, found)

    async def _prepare(self, start: PendingLaunch, state: State, sandbox: Sandbox) -> ContainerSpec:
        """Prepare the sandbox, image, mounts, files and secrets, and return the container spec.

        Raises: NoSuchUser, FetchFailed, OSError, ValueError.
        """
        launch, description = start.launch, start.launch.description
        loop = asyncio.get_running_loop()
        is_in_image = bool(description.container.image.name)
        users = (description.user, launch.user, self._config.user)
        account = image_account_of(*users, self._allowed) if is_in_image else account_of(*users)
        owner = account.owner
        disk_bytes = description.resources.scalars.get("disk", 0)
        has_mounts = any("mnt" in each for each in self._containerizer.isolation)
        changes = self._paths.root(launch.launch) if has_mounts and not is_in_image else None

        def make_directories() -> None:
            make_sandbox(sandbox, owner, self.disk, disk_bytes)
            if changes is not None:
                make_changes_dir(changes, launch.launch, self.disk, disk_bytes)

        await loop.run_in_executor(None, make_directories)
        check_paths(description.container.files, has_mounts=has_mounts)
        secrets = await self.secret_sources.read(start)
        spec = self._spec_of(start, state, sandbox, account, str(changes or ""))
        if has_mounts:  # Otherwise the task sees the host's folders anyway.
            spec = with_default_mounts(spec, description, self._config.default_host_paths)
        self.provisioner.masked.check_host_paths(spec.isolation.host_paths, spec.sandbox)
        if is_in_image:
            if not has_mounts:
                raise ValueError("images need an agent that runs as root and has mount namespaces")
            image = await self.provisioner.pull(start, account)
            spec = apply_image(spec, image, description)
            owner = (image.account.uid, image.account.gid)
            os.chown(sandbox.path, *owner)
        mounted = await loop.run_in_executor(None, self.mounts.prepare, launch, state, owner)
        fetch = self.provisioner.fetch
        if archives := await fetch(start, sandbox, owner, account.reader, has_mounts=has_mounts):
            spec = with_host_paths(spec, archives)
        if description.container.has_runtime:
            spec = self._runtime.add_to(spec, has_mounts=has_mounts)
        if description.execution.is_executor:
            token = self.executor_server.open(launch.launch, str(sandbox.path))
            spec = replace(spec, environment=(*spec.environment, (TOKEN, token)))
        spec = replace(spec, volumes=mounted.volumes, groups=mounted.groups)
        if files := description.container.files:
            async with self.uploads.use(start) as stored:
                spec = await loop.run_in_executor(None, place_files, spec, files, stored, owner)
        if secrets:
            add = partial(self.secret_copies.add_to, spec, description.container, secrets, owner)
            spec = await loop.run_in_executor(None, add)
        return spec

    async def _connect(
        self, start: PendingLaunch, state: State, spec: ContainerSpec
    ) -> ContainerSpec:
        """Add a network namespace to the spec if the task wants one. The caller closes it.

        Raises: OSError.
        """
        description = start.launch.description
        if not description.container.network.is_own:
            return spec
        if not any(each.startswith("namespaces:") for each in self._containerizer.isolation):
            raise OSError(errno.EPERM, "namespaces are not available on this host")
        network = network_config_of(start.launch, state)
        joined = await self._network.join(spec.container, network)
        return replace(
            spec, hostname=network.hostname, network=joined.namespace, files=joined.files
        )

    async def _launch(
        self, start: PendingLaunch, spec: ContainerSpec
    ) -> Started | Exited | NotLaunched | None:
        """Start the container. If the launcher dies, reconnect and check whether it started.

        Return None if the launch was cancelled and no container exists.
        """
        is_first = True
        while True:
            try:
                if not is_first:
                    await self._containerizer.start()
                    found = await self._containerizer.adopt(spec.container)
                    if found is not None or not start.is_active:
                        return found
                elif not start.is_active:
                    return None
                return await self._containerizer.launch(spec)
            except Unavailable as error:
                log.warning(
                    "launcher unavailable; retrying", launch=spec.container, reason=str(error)
                )
                is_first = False
                await asyncio.sleep(LAUNCHER_RETRY_S)

    def _spec_of(
        self, start: PendingLaunch, state: State, sandbox: Sandbox, account: Account, changes: str
    ) -> ContainerSpec:
        launch, host = start.launch, self.find_host()
        resources = launch.description.resources
        if launch.description.execution.is_executor and launch.launch in state.tasks:
            resources = total_resources(state, state.tasks[launch.launch])
        amounts = amounts_for(launch.description, resources)
        return ContainerSpec(
            container=str(launch.launch),
            argv=launch.description.command,
            environment=environment_of(
                launch, state.agent_id, str(sandbox.path), account.name, host
            ),
            sandbox=str(sandbox.path),
            directory=str(self._paths.container(launch.launch)),
            cpus_milli=amounts.cpus_milli,
            memory_bytes=amounts.memory_bytes,
            pids_max=self._config.pids_max,
            user=account.user,
            hostname=self._config.hostname,
            ports=self.ports_of(launch.description, launch.description.resources),
            cpus_limit_milli=amounts.cpus_limit_milli,
            memory_limit_bytes=amounts.memory_limit_bytes,
            is_revocable=launch.description.is_revocable,
            output_bytes_max=limit_outputs(launch.description, self._config.output_bytes_max),
            console=console_of(launch.description),
            isolation=launch.description.container.isolation,
            huge_bytes=huge_bytes_of(launch.description.resources),
            hidden=self.provisioner.masked.secrets(),
            changes=changes,
            agent_host=host,
            grace_s=grace_of(state, launch.description) / 1e9,
        )

    def explain_failure(self, record: TaskRecord) -> str:
        """Return the causes that the agent can see for a failed command, or ""."""
        description = record.description
        causes = [self.disk.explain_end(record), self.busy_ports.explain(description)]
        if isolation := self._containerizer.isolation:
            is_restricted = "ports" in isolation and self._config.host_ports != "any"
            sandbox = self._paths.sandbox(record.framework_id, description.task_id, record.launch)
            causes.append(explain_refused_bind(description, sandbox, is_restricted=is_restricted))
        return "; ".join(filter(None, causes))

    def ports_of(self, description: TaskDescription, resources: Resources) -> Ranges:
        """Return the host ports that a task may listen on.

        An executor always gets a placeholder range, so that its tasks' ports can be added later.
        """
        if self._config.host_ports == "any":
            return EVERY_PORT
        if description.container.network.is_own:
            return ()
        ports = resources.ranges.get("ports", ())
        return (NO_PORT, *ports) if description.execution.is_executor else ports

    def _failed(
        self,
        start: PendingLaunch,
        step: str,
        text: str,
        reason: TaskReason = TaskReason.LAUNCH_FAILED,
    ) -> LaunchFailed:
        if start.is_active:
            self._hooks.launch_failed(step)
        return LaunchFailed(start.launch.launch, reason, text)


def network_config_of(launch: Launch, state: State) -> NetworkConfig:
    """Return a task's network config. A group shares one network with its highest rate limits."""
    description = launch.description
    members = members_of(launch.launch, description.group)
    descriptions = [state.tasks[each].description for each in members if each in state.tasks]
    networks = [each.container.network for each in (*descriptions, description)]
    limits = [
        [getattr(each, name) for each in networks if each.is_own]
        for name in ("receive_bits_max", "send_bits_max")
    ]
    receive_bits_max, send_bits_max = (max(each) if all(each) else 0 for each in limits)
    published = resolve_published(description.container.network, description.resources)
    return NetworkConfig(
        hostname=description.task_id[:HOSTNAME_CHARS_MAX],
        published=tuple(PortMapping(p.protocol, p.host_port, p.number) for p in published),
        receive_bits_max=receive_bits_max,
        send_bits_max=send_bits_max,
        shared=str(members[0]) if description.group.size else "",
    )


def huge_bytes_of(resources: Resources) -> int:
    """Return a task's huge page allocation in bytes, using the host's default huge page size."""
    pages_milli = resources.scalars.get("hugepages", 0)
    if not pages_milli:
        return 0
    with open("/proc/meminfo", "rb") as file:
        size_kib = number_after(file.read().replace(b" ", b""), b"Hugepagesize:")
    return pages_milli // 1000 * size_kib * 1024


def console_of(description: TaskDescription) -> str:
    """Return the containerizer's console mode for `attach`."""
    console = description.container.console
    return TERMINAL if console.has_terminal else INPUT if console.has_input else ""


def limit_outputs(description: TaskDescription, bytes_max: int) -> int:
    """Return the size limit of stdout and of stderr. Each gets at most 1/8 of a disk limit."""
    disk_bytes = description.resources.scalars.get("disk", 0)
    return min(bytes_max, max(HOLE_BYTES, disk_bytes // 8)) if disk_bytes else bytes_max


def outcome_of(launch: int, found: Started | Exited | NotLaunched) -> Outcome:
    """Convert the containerizer's launch result to the core's command."""
    if isinstance(found, Started):
        return ContainerStarted(launch, found.pid, found.start_ticks)
    if isinstance(found, NotLaunched) and found.step in EXITS_OF_STEPS:
        found = describe_unrunnable(found.step, found.text)
    if isinstance(found, NotLaunched):
        return LaunchFailed(launch, TaskReason.LAUNCH_FAILED, f"{found.step}: {found.text}")
    return ended_of(launch, found)


def ended_of(launch: int, found: Exited) -> ContainerEnded:
    """Convert the containerizer's exit record to the core's command."""
    totals = TaskTotals(
        is_measured=bool(found.cpu_ns or found.memory_peak_bytes),
        cpu_ns=found.cpu_ns,
        memory_peak_bytes=found.memory_peak_bytes,
        oom_kills=found.usage.oom_kills,
    )
    return ContainerEnded(
        launch=launch,
        exit_code=found.exit_code,
        signal=found.signal,
        is_out_of_memory=found.is_out_of_memory,
        is_lost=found.was_lost,
        message=found.message,
        totals=totals,
        is_interrupted=found.was_interrupted,
    )
