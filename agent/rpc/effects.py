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
    AskTask,
    DestroyContainer,
    Effect,
    FitExecutor,
    KillContainer,
    MakeVolume,
    ResizeContainer,
    SendReports,
    SendStatuses,
    StartContainer,
    TellExecutor,
    WipeVolume,
)
from agent.core.executor_tasks import executor_of, needs_of
from agent.core.health_checks import CheckAnswered
from agent.core.machine import Command
from agent.core.resizes import ContainerResized
from agent.core.tasks import ContainerEnded, ContainerStarted, LaunchFailed, Progressed
from agent.core.volumes import VolumeDeleted, VolumeMade, VolumeNotMade
from agent.disk.volumes import TooMuchInside, make_volume, wipe_volume
from agent.disk.walk import remove_tree
from agent.metrics_hooks import AgentProbe
from agent.paths import Paths, Sandbox
from agent.rpc.master_session import Session
from agent.tasks.health_checks import Prober
from agent.tasks.launch import Starter, amounts_of, outcome_of
from agent.tasks.provisioner import Start
from agent.tasks.sandbox import mark_ended
from protocol.errors import Overloaded, Unavailable
from protocol.messages.agent import Launch
from protocol.messages.executor import KillInExecutor, ShutdownExecutor
from protocol.messages.values import Execution, TaskStatus, Volume
from protocol.resources import EMPTY, format_resources
from protocol.support.decision import Refused

log = structlog.get_logger()

REPORT_RETRY_S = 0.2
CLEARING_MAX = 2  # Cleanup has its own threads, because a task may leave millions of files.
CLEAR_AGAIN_S_MIN, CLEAR_AGAIN_S_MAX = 0.5, 30.0


class Performer:
    """Runs effects, and owns the pending launches and the background work on containers.

    The owner sets `loop` and `session` before the first effect.
    """

    loop: CheckpointLoop
    session: Session

    def __init__(
        self,
        starter: Starter,
        containerizer: Containerizer,
        network: Network,
        paths: Paths,
        probe: AgentProbe,
    ) -> None:
        self._starter = starter
        starter.provisioner.on_progress = lambda *told: self.report(Progressed(*told))
        self._network = network
        self._containerizer = containerizer
        self._paths = paths
        self._probe = probe
        self.prober = Prober(containerizer, probe)
        self._starts: dict[int, Start] = {}
        self._fits: dict[int, bool] = {}  # Executor being resized → whether to resize again.
        self._resizes: dict[int, None] = {}  # Launches that are being resized.
        self._clearing = ThreadPoolExecutor(CLEARING_MAX, "clear")
        self._works: set[asyncio.Task[object]] = set()
        self._is_stopping = False

    def perform(self, effect: Effect) -> None:
        """Start an effect without blocking."""
        match effect:
            case StartContainer(launch):
                self._start(launch)
            case KillContainer(launch, grace_ns):
                self._kill(launch, grace_ns)
            case ResizeContainer():
                self._work(self._resize(effect))
            case AskTask(launch, place):
                self._work(self._ask(launch, place))
            case TellExecutor(executor, message):
                self._starter.switchboard.tell(executor, message)
            case FitExecutor(executor):
                self._work(self._fit(executor))
            case DestroyContainer():
                self._work(self._destroy(effect))
            case SendStatuses(statuses):
                self.session.send_statuses(statuses)
            case MakeVolume(volume):
                self._work(self._make_volume(volume))
            case WipeVolume():
                self._work(self._wipe_volume(effect))
            case SendReports(reports):
                self.session.send_reports(reports)

    def report(self, command: Command) -> None:
        """Submit a result to the core, and retry while the core's queue is full."""

        def done(reply: object) -> None:
            if isinstance(reply, Overloaded) and not self._is_stopping:
                asyncio.get_running_loop().call_later(REPORT_RETRY_S, self.report, command)
            elif reply is None:
                self._note(command)
            elif isinstance(reply, Refused):
                log.debug("report refused", reason=reply.reason.name, text=reply.text)

        self.loop.submit(command, done)

    def note_exit(self, container: str, exited: Exited) -> None:
        """Report a container's exit. The containerizer calls this."""
        outcome = outcome_of(int(container), exited)
        record = self.loop.state.tasks.get(outcome.launch)
        if record is not None and (exited.exit_code or exited.signal):
            assert isinstance(outcome, ContainerEnded)
            if why := self._starter.disk.explain_end(record):
                outcome = replace(outcome, message=f"{outcome.message}; {why}")
        self.report(outcome)

    def note_ended(self, status: TaskStatus) -> None:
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
        self._probe.task_ended(status.state.name, status.reason.name)

    async def stop(self) -> None:
        """Cancel all pending work. Containers keep running, and recovery resumes the rest."""
        self._is_stopping = True
        self._starter.stop()
        self._clearing.shutdown(wait=False, cancel_futures=True)
        await self._starter.switchboard.stop()
        for start in self._starts.values():
            start.unwanted.set()
        works = tuple(self._works)
        for work in works:
            work.cancel()
        if works:
            await asyncio.wait(works)

    def _start(self, launch: Launch) -> None:
        if launch.launch not in self._starts:
            self._starts[launch.launch] = Start(launch)
            self._work(self._run(self._starts[launch.launch]))

    async def _run(self, start: Start) -> None:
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
            start.unwanted.set()
            return
        record, switchboard = self.loop.state.tasks.get(launch), self._starter.switchboard
        number = (record.description.kill_signal if record else 0) or SIGTERM
        if record is not None and record.description.execution.executor:
            if executor := executor_of(self.loop.state, record.order):
                switchboard.tell(executor.launch, KillInExecutor(launch, grace_ns))
            return
        if switchboard.is_connected(launch):
            switchboard.tell(launch, ShutdownExecutor(grace_ns))
            number = 0  # No signal: the executor kills its own tasks within the grace period.
        kill = partial(self._containerizer.kill, str(launch), grace_ns / 1e9, number)
        self._work(self._try("cannot kill the container", launch, kill))

    async def _fit(self, launch: int) -> None:
        """Resize an executor's container to its current needs. Concurrent requests are merged."""
        is_fitting = launch in self._fits
        self._fits[launch] = True
        if is_fitting:
            return
        try:
            while self._fits[launch]:
                self._fits[launch] = False
                await self._fit_once(launch)
        finally:
            del self._fits[launch]

    async def _fit_once(self, launch: int) -> None:
        record = self.loop.state.tasks.get(launch)
        if record is None or record.is_ended or not record.is_started:
            return
        needs = needs_of(self.loop.state, record)
        amounts = amounts_of(needs, record.description.limits)
        if fault := await self._containerizer.resize(str(launch), amounts):
            log.info("cannot resize the executor", launch=launch, reason=fault)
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
            limits = record.description.limits if record else EMPTY
            amounts = amounts_of(resources, limits)
            if record and record.description.execution != Execution():
                fault = "executors and their tasks cannot be resized; launch another task"
            else:
                fault = await self._containerizer.resize(str(launch), amounts)
        finally:
            del self._resizes[launch]
        log.info("task resized", launch=launch, to=format_resources(resources), fault=fault)
        self.report(ContainerResized(launch, effect.number, resources, fault))

    async def _ask(self, launch: int, place: int) -> None:
        record = self.loop.state.tasks.get(launch)
        if record is not None and not record.is_ended:
            fault = await self.prober.ask(record, place)
            if fault is not None:  # Without a result, the core runs the check again.
                self.report(CheckAnswered(launch, place, fault))

    async def _destroy(self, effect: DestroyContainer) -> None:
        """Release everything that a container used. Failed steps are retried with backoff."""
        path = self._paths.sandbox(effect.framework_id, effect.task_id, effect.launch)
        sandbox = Sandbox(effect.framework_id, effect.task_id, effect.launch, path)
        ended_ns = self.loop.state.now_ns
        self._starter.switchboard.close(effect.launch)
        images, mounts = self._starter.provisioner.images, self._starter.mounts
        works: list[Callable[[], Awaitable[None]]] = [
            partial(self._clear, mark_ended, sandbox, ended_ns),
            partial(self._containerizer.destroy, str(effect.launch)),
            partial(self._network.leave, str(effect.launch)),
            partial(self._clear, images.remove_root, effect.launch),
            partial(self._clear, mounts.clear, effect.launch),
        ]
        if effect.group and not any(map(self._is_live, effect.group)):
            works.append(partial(self._clear, remove_tree, self._paths.group(effect.group[0])))
        pause_s = CLEAR_AGAIN_S_MIN
        failure = "container cleanup failed; retrying"
        while works := [
            work for work in works if not await self._try(failure, effect.launch, work)
        ]:
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, CLEAR_AGAIN_S_MAX)

    async def _clear(self, work: Callable[..., object], *arguments: object) -> None:
        """Run a file cleanup function in the cleanup thread pool."""
        await asyncio.get_running_loop().run_in_executor(self._clearing, work, *arguments)

    def _is_live(self, launch: int) -> bool:
        record = self.loop.state.tasks.get(launch)
        return record is not None and not record.is_ended

    async def _make_volume(self, volume: Volume) -> None:
        loop = asyncio.get_running_loop()
        try:
            await loop.run_in_executor(None, make_volume, self._paths, volume, self._starter.disk)
        except (OSError, TooMuchInside) as error:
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

    def _work(self, work: Coroutine[object, object, object]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._works.add(task)
        task.add_done_callback(self._works.discard)

    def _note(self, command: Command) -> None:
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
            self.note_ended(record.newest)
