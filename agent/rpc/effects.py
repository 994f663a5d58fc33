"""Runs the core's effects and reports their results back to the core."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from signal import SIGTERM

import structlog

from agent.checkpoint import CheckpointLoop
from agent.containerizer.interface import Containerizer, Exited
from agent.containerizer.network.network import Network
from agent.core.effects import (
    DestroyContainer,
    Effect,
    KillContainer,
    MakeVolume,
    ResizeContainer,
    ResizeExecutor,
    RunCheck,
    SendReports,
    SendStatuses,
    SendToExecutor,
    StartContainer,
    WipeVolume,
)
from agent.core.executor_tasks import executor_of, total_resources
from agent.core.health_checks import CheckCompleted
from agent.core.machine import Command
from agent.core.resizes import ContainerResized
from agent.core.tasks import ContainerEnded, ContainerStarted, LaunchFailed, LaunchProgressed
from agent.core.volumes import VolumeDeleted, VolumeMade, VolumeNotMade
from agent.disk.volumes import VolumeTooSmall, make_volume, wipe_volume
from agent.disk.walk import remove_tree
from agent.metrics_hooks import AgentHooks
from agent.paths import Paths, Sandbox
from agent.rpc.master_session import Session
from agent.tasks.amounts import amounts_for
from agent.tasks.health_checks import CheckRunner
from agent.tasks.launch import TaskStarter, outcome_of
from agent.tasks.provisioner import PendingLaunch
from agent.tasks.sandbox import mark_ended
from protocol.errors import Overloaded, Unavailable
from protocol.messages.agent import Launch
from protocol.messages.executor import KillInExecutor, ShutdownExecutor
from protocol.messages.values import Execution, TaskDescription, TaskStatus, Volume
from protocol.resources import format_resources
from protocol.support.decision import Refused

log = structlog.get_logger()

REPORT_RETRY_S = 0.2
CLEANUP_THREADS = 2  # Cleanup has its own threads, because a task may leave millions of files.
CLEANUP_RETRY_S_MIN, CLEANUP_RETRY_S_MAX = 0.5, 30.0


class EffectRunner:
    """Runs effects, and owns the pending launches and the background work on containers.

    The owner sets `loop` and `session` before the first effect.
    """

    loop: CheckpointLoop
    session: Session

    def __init__(
        self,
        starter: TaskStarter,
        containerizer: Containerizer,
        network: Network,
        paths: Paths,
        hooks: AgentHooks,
    ) -> None:
        self._starter = starter
        starter.provisioner.on_progress = lambda *args: self.report(LaunchProgressed(*args))
        self._network = network
        self._containerizer = containerizer
        self._paths = paths
        self._hooks = hooks
        self.check_runner = CheckRunner(containerizer, hooks, self._find_host)
        self._starts: dict[int, PendingLaunch] = {}
        self._executor_resizes: dict[
            int, bool
        ] = {}  # Executor being resized → whether to resize again.
        self._resizes: dict[int, None] = {}  # Launches that are being resized.
        self._cleanup_pool = ThreadPoolExecutor(CLEANUP_THREADS, "clear")
        self._tasks: set[asyncio.Task[object]] = set()
        self._is_stopping = False

    def _find_host(self) -> str:
        return self._starter.find_host()  # The agent replaces this function after construction.

    def perform(self, effect: Effect) -> None:
        """Start an effect without blocking."""
        match effect:
            case StartContainer(launch):
                self._start(launch)
            case KillContainer(launch, grace_ns):
                self._kill(launch, grace_ns)
            case ResizeContainer():
                self._spawn(self._resize(effect))
            case RunCheck(launch, index):
                self._spawn(self._run_check(launch, index))
            case SendToExecutor(executor, message):
                self._starter.executor_server.send(executor, message)
            case ResizeExecutor(executor):
                self._spawn(self._resize_executor(executor))
            case DestroyContainer():
                self._spawn(self._destroy(effect))
            case SendStatuses(statuses):
                self.session.send_statuses(statuses)
            case MakeVolume(volume):
                self._spawn(self._make_volume(volume))
            case WipeVolume():
                self._spawn(self._wipe_volume(effect))
            case SendReports(reports):
                self.session.send_reports(reports)

    def report(self, command: Command) -> None:
        """Submit a result to the core, and retry while the core's queue is full."""

        def done(reply: object) -> None:
            if isinstance(reply, Overloaded) and not self._is_stopping:
                asyncio.get_running_loop().call_later(REPORT_RETRY_S, self.report, command)
            elif reply is None:
                self._log_result(command)
            elif isinstance(reply, Refused):
                log.debug("report refused", reason=reply.reason.name, text=reply.text)

        self.loop.submit(command, done)

    def on_container_exit(self, container: str, exited: Exited) -> None:
        """Report a container's exit. The containerizer calls this."""
        outcome = outcome_of(int(container), exited)
        record = self.loop.state.tasks.get(outcome.launch)
        if record is not None and (exited.exit_code or exited.signal):
            assert isinstance(outcome, ContainerEnded)
            if why := self._starter.explain_failure(record):
                outcome = replace(outcome, message=f"{outcome.message}; {why}")
        self.report(outcome)

    def log_terminal_status(self, status: TaskStatus) -> None:
        """Log and count a task's terminal status."""
        log.info(
            "task ended",
            framework=status.framework_id,
            task=status.task_id,
            launch=status.launch,
            state=status.state.name,
            reason=status.reason.name,
            text=status.message,
        )
        self._hooks.task_ended(status.state.name, status.reason.name)

    async def stop(self) -> None:
        """Cancel all pending work. Containers keep running, and recovery resumes the rest."""
        self._is_stopping = True
        self._starter.stop()
        self._cleanup_pool.shutdown(wait=False, cancel_futures=True)
        await self._starter.executor_server.stop()
        for start in self._starts.values():
            start.cancelled.set()
        steps = tuple(self._tasks)
        for work in steps:
            work.cancel()
        if steps:
            await asyncio.wait(steps)

    def _start(self, launch: Launch) -> None:
        if launch.launch not in self._starts:
            self._starts[launch.launch] = PendingLaunch(launch)
            self._spawn(self._run(self._starts[launch.launch]))

    async def _run(self, start: PendingLaunch) -> None:
        number = start.launch.launch
        try:
            outcome = await self._starter.run(start, self.loop.state)
        finally:
            del self._starts[number]
        self.report(outcome)

    def _kill(self, launch: int, grace_ns: int) -> None:
        start = self._starts.get(launch)
        if start is not None:
            # If the container still starts, the core kills it when the start is reported.
            start.cancelled.set()
            return
        record, executor_server = self.loop.state.tasks.get(launch), self._starter.executor_server
        number = record.description.kill_signal if record else 0
        number = number or self._starter.provisioner.find_stop_signal(launch) or SIGTERM
        if record is not None and record.description.execution.executor:
            if executor := executor_of(self.loop.state, record.launch_message):
                executor_server.send(executor.launch, KillInExecutor(launch, grace_ns))
            return
        if executor_server.is_connected(launch):
            executor_server.send(launch, ShutdownExecutor(grace_ns))
            number = 0  # No signal: the executor kills its own tasks within the grace period.
        kill = partial(self._containerizer.kill, str(launch), grace_ns / 1e9, number)
        self._spawn(self._try("cannot kill the container", launch, kill))

    async def _resize_executor(self, launch: int) -> None:
        """Resize an executor's container to its current needs. Concurrent requests are merged."""
        is_resizing = launch in self._executor_resizes
        self._executor_resizes[launch] = True
        if is_resizing:
            return
        try:
            while self._executor_resizes[launch]:
                self._executor_resizes[launch] = False
                await self._resize_executor_once(launch)
        finally:
            del self._executor_resizes[launch]

    async def _resize_executor_once(self, launch: int) -> None:
        record = self.loop.state.tasks.get(launch)
        if record is None or record.is_ended or not record.is_started:
            return
        needs = total_resources(self.loop.state, record)
        amounts = amounts_for(record.description, needs)
        if error_text := await self._containerizer.resize(str(launch), amounts):
            log.info("cannot resize the executor", launch=launch, reason=error_text)
        try:
            if ports := self._starter.ports_of(record.description, needs):
                self._containerizer.allow_ports(str(launch), ports)
        except OSError as error:
            log.warning("cannot allow task ports in the executor", launch=launch, reason=str(error))

    async def _resize(self, effect: ResizeContainer) -> None:
        launch, resources = effect.launch, effect.resources
        if launch in self._resizes:
            return  # The master retries a resize that has no result.
        self._resizes[launch] = None
        try:
            record = self.loop.state.tasks.get(launch)
            amounts = amounts_for(record.description if record else TaskDescription(), resources)
            if record and record.description.execution != Execution():
                error_text = "executors and their tasks cannot be resized; launch another task"
            else:
                error_text = await self._containerizer.resize(str(launch), amounts)
        finally:
            del self._resizes[launch]
        log.info("task resized", launch=launch, to=format_resources(resources), error=error_text)
        self.report(ContainerResized(launch, effect.number, resources, error_text))

    async def _run_check(self, launch: int, index: int) -> None:
        record = self.loop.state.tasks.get(launch)
        if record is not None and not record.is_ended:
            error_text = await self.check_runner.run(record, index)
            if error_text is not None:  # Without a result, the core runs the check again.
                self.report(CheckCompleted(launch, index, error_text))

    async def _destroy(self, effect: DestroyContainer) -> None:
        """Release everything that a container used. Failed steps are retried with backoff."""
        path = self._paths.sandbox(effect.framework_id, effect.task_id, effect.launch)
        sandbox = Sandbox(effect.framework_id, effect.task_id, effect.launch, path)
        ended_ns = self.loop.state.now_ns
        self._starter.executor_server.close(effect.launch)
        images, secrets = self._starter.provisioner.images, self._starter.secret_copies
        steps: list[Callable[[], Awaitable[None]]] = [
            partial(self._clear, mark_ended, sandbox, ended_ns),
            partial(self._containerizer.destroy, str(effect.launch)),
            partial(self._network.leave, str(effect.launch)),
            partial(self._clear, images.remove_root, effect.launch),
            partial(self._clear, secrets.clear, effect.launch),
            partial(self._clear, self._starter.provisioner.archives.release, effect.launch),
        ]
        if effect.group and not any(map(self._is_live, effect.group)):
            steps.append(partial(self._clear, remove_tree, self._paths.group(effect.group[0])))
        pause_s = CLEANUP_RETRY_S_MIN
        failure = "container cleanup failed; retrying"
        while steps := [
            work for work in steps if not await self._try(failure, effect.launch, work)
        ]:
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, CLEANUP_RETRY_S_MAX)

    async def _clear(self, work: Callable[..., object], *arguments: object) -> None:
        """Run a file cleanup function in the cleanup thread pool."""
        await asyncio.get_running_loop().run_in_executor(self._cleanup_pool, work, *arguments)

    def _is_live(self, launch: int) -> bool:
        record = self.loop.state.tasks.get(launch)
        return record is not None and not record.is_ended

    async def _make_volume(self, volume: Volume) -> None:
        loop = asyncio.get_running_loop()
        try:
            await loop.run_in_executor(None, make_volume, self._paths, volume, self._starter.disk)
        except (OSError, VolumeTooSmall) as error:
            log.warning("cannot create the volume", volume=volume.id, reason=str(error))
            self.report(VolumeNotMade(volume, str(error)))
        else:
            self.report(VolumeMade(volume))

    async def _wipe_volume(self, wipe: WipeVolume) -> None:
        name, number = wipe.volume, wipe.number
        loop = asyncio.get_running_loop()
        try:
            await loop.run_in_executor(None, wipe_volume, self._paths, name, number, wipe.disk)
        except OSError as error:  # The master retries.
            log.error("cannot delete the volume", volume=name, number=number, reason=str(error))
        else:
            log.info("volume deleted", volume=name, number=number)
            self.report(VolumeDeleted(name, number))

    async def _try(self, failure: str, launch: int, work: Callable[[], Awaitable[None]]) -> bool:
        """Run `work` and return whether it succeeded. A failure is logged."""
        try:
            await work()
        except (Unavailable, OSError) as error:
            log.warning(failure, launch=launch, reason=str(error))
        except Exception:
            log.exception(failure, launch=launch)
        else:
            return True
        return False

    def _spawn(self, work: Coroutine[object, object, object]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _log_result(self, command: Command) -> None:
        if not isinstance(command, ContainerStarted | ContainerEnded | LaunchFailed):
            return
        record = self.loop.state.tasks.get(command.launch)
        if record is None:
            return
        if isinstance(command, ContainerStarted):  # A short task may already have ended.
            log.info(
                "task started",
                framework=record.framework_id,
                task=record.description.task_id,
                launch=record.launch,
                pid=command.pid,
            )
        elif record.is_ended:
            self.log_terminal_status(record.newest)
