"""The native Linux containerizer. It uses namespaces and cgroups where the agent may create them.

The runtime directories are the authoritative state. This object only watches the containers.
"""

import asyncio
import os
from collections.abc import Callable, Coroutine
from dataclasses import asdict, replace

import structlog

from agent.cgroups.bpf_ports import allow_ports
from agent.cgroups.hierarchy import Hierarchy, Limits
from agent.cgroups.orphans import remove_leftovers
from agent.containerizer import runtime_dir
from agent.containerizer.cgroup_locations import CgroupLocations
from agent.containerizer.cleanup import (
    PAUSE_S,
    kill_container,
    remove_cgroups,
    remove_orphans,
    remove_runtime_dir,
)
from agent.containerizer.container import (
    ContainerWatch,
    describe_exit,
    describe_loss,
    describe_start,
)
from agent.containerizer.cpu_pinning import choose_cpus
from agent.containerizer.exec_client import attach_console, start_exec
from agent.containerizer.exec_request import ExecRequest
from agent.containerizer.host_features import NO_ISOLATION, choose_isolation, lock_cgroups
from agent.containerizer.interface import (
    Amounts,
    ContainerSpec,
    ExecHandle,
    Exited,
    LauncherUnavailable,
    LaunchFailed,
    Started,
)
from agent.containerizer.launcher import CONTAINERS
from agent.containerizer.launcher_client import (
    LauncherConnection,
    Message,
    connect_launcher,
    lock_containers,
)
from agent.containerizer.linux.processes import find_session, kill_all, read_boot_id
from agent.containerizer.linux.template_namespaces import MissingFeatures
from agent.containerizer.name_files import NameFiles
from agent.containerizer.runtime_dir import ExitRecord, PidRecord, StepError
from agent.containerizer.spec_builder import build_launch_spec
from agent.containerizer.supervisor.log_trim import trim_after_exit
from agent.usage.pressure import Memory, read_memory
from protocol.errors import Unavailable
from protocol.messages.values import ContainerUsage

LAUNCH_TRIES_MAX = 3  # A launch is retried if the launcher or the supervisor dies first.
CLAIMED_TRIES_MAX = 12_000  # At PAUSE_S each: a supervisor on a stalled disk gets 60 s.

log = structlog.get_logger()


class NativeContainerizer:
    """Implements `interface.Containerizer`. There is one per work directory."""

    def __init__(self, work_dir: str, clock_ns: Callable[[], int], backend: str = "native") -> None:
        """Take an existing work directory. The backend "process" disables all isolation."""
        assert backend in ("native", "process")
        self.isolation: tuple[str, ...] = ()
        self.reductions: tuple[str, ...] = ()
        self.on_exit: Callable[[str, Exited], None] = lambda container, exited: None
        self.launcher_pid = 0
        self._work_dir = os.path.abspath(work_dir)
        self._clock_ns = clock_ns
        self._backend = backend
        self._hierarchy: Hierarchy | None = None  # For new containers.
        self._locations = CgroupLocations()
        self._chosen = NO_ISOLATION
        self._boot_id = read_boot_id()
        self._lock: int | None = None
        self._cgroup_lock = -1  # The lock on this agent's cgroup tree.
        self._connecting = asyncio.Lock()
        self._connection: LauncherConnection | None = None
        self._watches: dict[str, ContainerWatch] = {}
        self._background_tasks: set[asyncio.Task[None]] = set()
        self._name_files = NameFiles(f"{self._work_dir}/etc", f"{self._work_dir}/{CONTAINERS}")

    async def start(self) -> None:
        if self._lock is None:
            self._lock = lock_containers(self._work_dir)
            self._run_in_background(self._name_files.follow_host(self._find_isolated))
            self._cgroup_lock = -1 if self._backend == "process" else lock_cgroups(self._work_dir)
        try:
            await self._connect()
        except LauncherUnavailable:
            if not self._watches:  # Otherwise keep watching the running containers.
                await self.stop()
            raise

    async def launch(self, spec: ContainerSpec) -> Started | LaunchFailed:
        assert spec.directory == self._directory(spec.container)
        for _ in range(LAUNCH_TRIES_MAX):
            try:
                connection = await self._connect()
                self._write_spec(await self._add_name_files(spec))
            except LauncherUnavailable as error:
                return LaunchFailed("launcher", str(error))
            except FileExistsError as error:
                return LaunchFailed("claim", str(error))
            except OSError as error:
                return LaunchFailed("directory", str(error))
            except StepError as error:
                return LaunchFailed(error.step, error.text)
            reply = await connection.request_launch(spec.container, spec.network)
            if reply is None or "broken" in reply:
                outcome = await self._recover_launch(spec.container)
            else:
                outcome = self._handle_launch_reply(spec.container, reply)
            if outcome is not None:
                if spec.network >= 0:
                    # The network counters can be opened only while the task runs.
                    self.usage(spec.container)
                return outcome
        return LaunchFailed("launcher", "every attempt died before the command started")

    async def adopt(self, container: str) -> Started | Exited | None:
        if container in self._watches:
            return describe_start(self._watches[container].record)
        found = await self._read_latest_record(container)
        if found is None:
            return None
        if isinstance(found, ExitRecord):
            trim_after_exit(self._directory(container))
            return describe_exit(found)
        ended = self._watch(container, found)
        if ended is None:
            return describe_start(found)
        if ended.was_lost and found.boot_id == self._boot_id:
            await kill_container(self._locations.find(container), container, found)
        return ended

    async def signal(self, container: str, signal: int) -> None:
        watch = self._watches.get(container)
        if watch is None:
            return
        if signal == 9:
            watch.kill_tree(self._locations.find(container), container)
        else:
            watch.signal(signal)

    async def kill(self, container: str, grace_s: float, signal: int = 15) -> None:
        watch = self._watches.get(container)
        if watch is not None:
            watch.terminate(grace_s, self._locations.find(container), container, signal)

    async def resize(self, container: str, amounts: Amounts) -> str:
        if container not in self._watches:
            return "the task is not running"
        hierarchy = self._locations.find(container)
        if hierarchy is None:
            return ""
        limits = Limits(pids_max=0, **asdict(amounts))
        running = asyncio.get_running_loop()  # Reclaiming memory can block for a while.
        try:
            return await running.run_in_executor(None, hierarchy.resize, container, limits)
        except OSError as error:
            log.warning("cannot resize container", container=container, reason=str(error))
            return f"cannot change the limits: {error.strerror or error}"

    def allow_ports(self, container: str, ports: tuple[tuple[int, int], ...]) -> None:
        hierarchy = self._locations.find(container)
        if container in self._watches and hierarchy and hierarchy.port_groups:
            allow_ports(f"{hierarchy.port_groups}/{container}", ports)

    async def enter(self, container: str, command: ExecRequest) -> ExecHandle | LaunchFailed:
        if container not in self._watches:
            return LaunchFailed("enter", "the task is not running")
        try:
            return await start_exec(await self._connect(), container, command)
        except OSError as error:
            raise LauncherUnavailable(error.strerror or str(error)) from None

    async def attach(self, container: str) -> ExecHandle | LaunchFailed:
        return await attach_console(self._directory(container))

    def usage(self, container: str) -> ContainerUsage | None:
        watch = self._watches.get(container)
        if watch is None:
            return None
        stamp_ns = self._clock_ns()
        found = watch.measure(self._locations.find(container), container, len(self._watches))
        return replace(found, stamp_ns=stamp_ns)

    def memory(self) -> Memory:
        return read_memory()

    async def destroy(self, container: str) -> None:
        directory = self._directory(container)
        watch = self._watches.pop(container, None)
        if watch is not None:
            watch.close()
        if not self._remove_empty_cgroups(container):
            record = runtime_dir.read_pid(directory)
            if record is not None and record.boot_id == self._boot_id:
                await kill_container(self._locations.find(container), container, record)
            hierarchy = self._locations.find(container)
            if hierarchy and not await remove_cgroups(hierarchy, container):
                raise Unavailable("the container's cgroup is still busy")
        remove_runtime_dir(directory)
        self._locations.forget(container)

    async def stop(self) -> None:
        for task in self._background_tasks:
            task.cancel()
        for watch in self._watches.values():
            watch.close()
        self._watches.clear()
        is_busy = False
        if self._connection is not None:
            is_busy = self._connection.is_busy
            self._connection.close()
            self._connection = None
        if self._hierarchy is not None and not is_busy:
            self._hierarchy.remove_empty()
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None
        if self._cgroup_lock >= 0:
            os.close(self._cgroup_lock)
            self._cgroup_lock = -1

    # Connection

    async def _connect(self) -> LauncherConnection:
        """Return the open connection, or connect again. Raises: LauncherUnavailable."""
        async with self._connecting:
            if self._connection is not None and self._connection.is_open:
                return self._connection
            os.makedirs(f"{self._work_dir}/{CONTAINERS}", 0o700, exist_ok=True)
            sock, hello = await connect_launcher(self._work_dir)
            self._connection = LauncherConnection(sock)
            is_first = self.launcher_pid == 0
            self.launcher_pid = int(str(hello["pid"]))
            if is_first:
                missing_features = hello["missing"]
                assert isinstance(missing_features, dict)
                self._isolate(MissingFeatures(**missing_features))
                self._locations = CgroupLocations(self._hierarchy)
                self._locations.load(f"{self._work_dir}/{CONTAINERS}")
                await remove_orphans(f"{self._work_dir}/{CONTAINERS}", self._hierarchy)
                self._run_in_background(_remove_orphaned_cgroups())
            return self._connection

    def _isolate(self, missing_features: MissingFeatures) -> None:
        is_isolated = self._backend != "process"
        chosen = choose_isolation(self._work_dir, missing_features) if is_isolated else NO_ISOLATION
        self._chosen, self._hierarchy = chosen, chosen.hierarchy
        self.isolation, self.reductions = chosen.enforced, chosen.reductions

    # Containers

    def _directory(self, container: str) -> str:
        return f"{self._work_dir}/{CONTAINERS}/{container}"

    async def _add_name_files(self, spec: ContainerSpec) -> ContainerSpec:
        """Add the mounts of /etc/hosts and /etc/resolv.conf to a spec. Raises: OSError."""
        if not self._chosen.has_namespaces:
            return spec
        files = await self._name_files.prepare(spec)
        return spec if files == spec.files else replace(spec, files=files)

    def _find_isolated(self) -> dict[str, PidRecord]:
        """Return the running containers, if they have mount namespaces."""
        watches = self._watches if self._chosen.has_namespaces else {}
        return {container: watch.record for container, watch in watches.items()}

    def _write_spec(self, spec: ContainerSpec) -> None:
        """Write spec.json. Raises: FileExistsError if the container was launched before."""
        os.makedirs(spec.directory, 0o700, exist_ok=True)
        if runtime_dir.is_claimed(spec.directory):
            raise FileExistsError("a container with this name was already launched")
        self._locations.forget(spec.container)  # An earlier agent may have written a spec.
        cpus, containers = "", f"{self._work_dir}/{CONTAINERS}"
        if spec.isolation.is_pinned:
            cpus = choose_cpus(containers, spec.cpus_milli, self._hierarchy)
        runtime_dir.write_grace(spec.directory, spec.grace_s)
        runtime_dir.write_spec(spec.directory, build_launch_spec(spec, self._chosen, cpus))

    def _handle_launch_reply(self, container: str, reply: Message) -> Started | LaunchFailed:
        if isinstance(failed := reply.get("failed"), list):
            return LaunchFailed(*failed)
        started = reply["started"]
        assert isinstance(started, dict)
        return self._begin(container, PidRecord(**started))

    async def _recover_launch(self, container: str) -> Started | LaunchFailed | None:
        """Determine the outcome of a launch whose reply was lost. None means that it can be
        retried.
        """
        directory = self._directory(container)
        try:
            os.close(runtime_dir.take_claim(directory))
        except FileExistsError:
            pass
        else:
            try:
                await self._connect()  # After a new handshake, the old request is done or lost.
            except LauncherUnavailable as error:
                return LaunchFailed("launcher", str(error))
            runtime_dir.drop_claim(directory)
            return None
        found = await self._read_latest_record(container)
        if found is None:
            return None
        if isinstance(found, PidRecord):
            return self._begin(container, found)
        if found.failed_step:
            return LaunchFailed(found.failed_step, found.text)
        record = runtime_dir.read_pid(directory)
        assert record is not None  # pid.json is written before the command starts.
        return self._begin(container, record)

    def _begin(self, container: str, record: PidRecord) -> Started:
        """Watch a container that has just started. It may already have exited."""
        ended = self._watch(container, record)
        if ended is not None:
            self._report(container, ended)
        return describe_start(record)

    async def _read_latest_record(self, container: str) -> PidRecord | ExitRecord | None:
        """Return the exit record or else the pid record. None if the command never ran and never
        will.

        Raises: LauncherUnavailable if the supervisor is alive but writes no record in time.
        """
        directory = self._directory(container)
        for _ in range(CLAIMED_TRIES_MAX):
            if not runtime_dir.is_claimed(directory):
                return None
            is_supervised = runtime_dir.is_supervised(directory)
            found = runtime_dir.read_exit(directory) or runtime_dir.read_pid(directory)
            if found is not None:
                return found
            if not is_supervised:
                runtime_dir.drop_claim(directory)
                return None
            await asyncio.sleep(PAUSE_S)
        raise LauncherUnavailable(f"container {container} has neither started nor failed in time")

    def _watch(self, container: str, record: PidRecord) -> Exited | None:
        """Start watching a container, or return its exit if it has already ended."""
        if record.boot_id != self._boot_id:
            return describe_loss("the host rebooted while the task was running")
        watch = ContainerWatch(record, lambda: self._on_process_exit(container))
        # Read after opening the pidfds, so that an exit in between is not missed.
        ended = runtime_dir.read_exit(self._directory(container))
        if ended is None and not watch.is_empty:
            self._watches[container] = watch
            watch.begin()
            return None
        usage = watch.finish(self._locations.find(container), container)
        if ended is not None:
            return describe_exit(ended, usage)
        return describe_loss("the task's supervisor was killed")

    def _on_process_exit(self, container: str) -> None:
        watch = self._watches[container]
        record = runtime_dir.read_exit(self._directory(container))
        if record is None and watch.follow_task():
            log.warning("the supervisor of a running container died", container=container)
            return
        del self._watches[container]
        usage = watch.finish(self._locations.find(container), container)
        if record is not None:
            self._report(container, describe_exit(record, usage))
            return
        self._run_in_background(self._report_loss(container, watch.record))

    def _run_in_background(self, work: Coroutine[object, object, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._background_tasks.add(task)
        task.add_done_callback(self._background_tasks.discard)

    async def _report_loss(self, container: str, record: PidRecord) -> None:
        if self._locations.find(container) is None:
            # The leader has only just exited, so its id is not reused yet.
            kill_all(find_session(record.pid))
        await kill_container(self._locations.find(container), container, record)
        self._report(container, describe_loss("the task's supervisor was killed"))

    def _report(self, container: str, exited: Exited) -> None:
        trim_after_exit(self._directory(container))
        # Deferred, so that the caller of `launch` sees the start before the exit.
        asyncio.get_running_loop().call_soon(lambda: self.on_exit(container, exited))

    def _remove_empty_cgroups(self, container: str) -> bool:
        """Remove the cgroups of an exited container. Return False if a process may remain."""
        if runtime_dir.read_exit(self._directory(container)) is None:
            return False
        hierarchy = self._locations.find(container)
        return hierarchy is None or hierarchy.remove(container)


async def _remove_orphaned_cgroups() -> None:
    """Remove the cgroups that dead agents left behind."""
    removed = await asyncio.get_running_loop().run_in_executor(None, remove_leftovers)
    if removed:
        log.info("removed the cgroups of dead agents", agents=removed)
