"""Run a job: drive its scheduler, stream its output, handle signals and set the exit status."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from typing import TYPE_CHECKING

from protocol.errors import Denied, TimedOut
from protocol.messages.values import TaskState, TaskStatus
from protocol.model.task import is_ended
from protocol.security.handshake import LinkIdentity
from schedulers.driver import Driver
from schedulers.identity import Framework
from schedulers.run.errors import JournalRefused, TakenOver
from schedulers.run.job import DETACHED_FAILOVER_S, Job
from schedulers.run.operator_queries import (
    AGENTS_HINT,
    find_absent_volume,
    find_shortage,
)
from schedulers.run.permissions import advise_after_refusal
from schedulers.run.progress import ProgressPrinter
from schedulers.run.scheduler import JobScheduler
from schedulers.task_io.agent_connector import AgentConnector
from schedulers.task_io.log_follower import AgentOutput, Source, follow, write_stderr, write_stdout
from schedulers.task_io.queries import find_agent, identify_reader

if TYPE_CHECKING:  # Only durable jobs need this import, which slows start-up.
    from schedulers.run.run_journal import RunJournal

FAILOVER_S = 60.0  # If this process is killed, the masters kill its tasks after this time.
QUIET_S = 2.0  # A healthy cluster responds within this time.
WAITING_S = 5.0  # A healthy cluster makes an offer within this time.
REPEAT_S = 15.0  # The interval between repetitions of a warning.
BROKEN_PIPE = 128 + signal.SIGPIPE
TERMINATED = 128 + signal.SIGTERM
OUTPUT_STATES = (TaskState.RUNNING, TaskState.KILLING)


@dataclass(frozen=True, slots=True)
class RunOptions:
    """Options that control the run but are not part of the job."""

    is_detached: bool = False
    timeout_s: float = 0.0  # The time allowed for starting all instances. 0 means no limit.
    journal: RunJournal | None = None  # Set only for a durable job.


class Runner:
    """Receives the scheduler's events and decides when the run is finished."""

    def __init__(
        self,
        job: Job,
        framework: Framework,
        reader: LinkIdentity,
        progress: ProgressPrinter,
        options: RunOptions,
        *,
        on_detached: Callable[[str, list[str]], None],
    ) -> None:
        """`reader` is the identity for operator requests, such as reading task output.

        `on_detached` receives the framework ID and the task IDs once the detachment is committed.

        Raises: ValueError if an address or the credentials are not valid.
        """
        self._job = job
        self._masters = framework.addresses
        self._role = framework.roles[0]
        self._user = framework.user
        self._reader = reader
        self._progress = progress
        self._options = options
        self._on_detached = on_detached
        self._journal = options.journal
        self._scheduler = JobScheduler(job, self, self._journal)
        self._driver = Driver(framework, self._scheduler)
        self._connector = AgentConnector(self._masters, reader)
        self._outputs: dict[str, AgentOutput] = {}  # Keyed by agent ID.
        self._follows: dict[str, asyncio.Event] = {}  # Each event is set when its task ends.
        self._following: list[asyncio.Task[str]] = []
        self._exit_status: asyncio.Future[int] | None = None  # Resolves to the exit status.
        self._shortage, self._shortage_s = "", -inf  # The masters' latest explanation and its time.
        self._interrupts = 0
        self._interrupted = 0  # The exit status after a signal.
        self._is_left = False  # Whether the framework is left for another replica to resume.
        self._is_detached = False  # Whether the tasks keep running after this process exits.
        self._closing: asyncio.Task[bool] | None = None

    async def run(self) -> int:
        """Run the job to its end and return the exit status.

        Raises: TakenOver if another replica becomes the leader of a durable job.
        """
        loop = asyncio.get_running_loop()
        self._exit_status = loop.create_future()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, self._interrupt, 128 + number)
        driving = loop.create_task(self._drive())
        watching = loop.create_task(self._watch())
        try:
            status = await self._exit_status
            watching.cancel()
            if not await self._close(status):
                raise TakenOver
            self._driver.stop(failover=self._is_left)
            await driving
            if self._scheduler.is_denied:
                await self._advise()
            if self._is_detached:
                self._on_detached(self._driver.framework_id, list(self._job.tasks))
        finally:
            watching.cancel()
            self._driver.stop(failover=True)  # No effect if the driver has already stopped.
            for each in self._following:
                each.cancel()
            for output in self._outputs.values():
                await output.close()
            await self._connector.close()
        return status

    # The next five methods implement `Listener`.

    def launched(self) -> None:
        """Exit if the run is detached."""
        if self._options.is_detached:
            if self._exit_status is not None and not self._exit_status.done():
                self._is_detached = True
                self._exit_status.set_result(0)
            self._driver.leave()

    def changed(self, status: TaskStatus, address: str) -> None:
        """Show the new state and follow the task's output."""
        if self._options.is_detached:
            return
        self._progress.show_status(status)
        if status.pid and (status.state in OUTPUT_STATES or is_ended(status.state)):
            self._follow(status, address)
        if is_ended(status.state) and status.task_id in self._follows:
            self._follows[status.task_id].set()

    def ended(self) -> None:
        """Finish once all output has been copied."""
        if not self._options.is_detached or self._interrupts:
            asyncio.get_running_loop().create_task(self._drain())

    def aborted(self, text: str) -> None:
        """Print the error and finish with status 1."""
        self._progress.warn(text)
        self._finish(1)

    def deposed(self) -> None:
        """Stop and leave the job to the new leading replica."""
        assert self._exit_status is not None
        if not self._exit_status.done():
            self._exit_status.set_exception(TakenOver())

    async def _advise(self) -> None:
        advice = await advise_after_refusal(self._masters, self._reader, self._role, self._user)
        if advice:
            self._progress.warn(advice)

    async def _drive(self) -> None:
        try:
            await self._driver.run()
        except Denied:
            self._finish(1)  # The scheduler has already reported the reason.
        except TakenOver:
            self.deposed()
        except JournalRefused as error:
            self._progress.warn(
                f"cannot record the job's progress: {error}; the tasks keep running"
            )
            self._finish(1, failover=True)
        except Exception:
            self._finish(1)
            raise
        self._finish(1)  # No effect if the exit status is already set.

    def _finish(self, status: int, *, failover: bool = False) -> None:
        assert self._exit_status is not None
        if not self._exit_status.done():
            self._is_left = failover
            self._exit_status.set_result(status)

    def _close(self, status: int) -> asyncio.Task[bool]:
        """Record that a durable job is finished, so that no other replica resumes it.

        The returned task yields False if another replica has already taken over.
        """
        if self._closing is None:
            self._closing = asyncio.get_running_loop().create_task(self._write_end(status))
        return self._closing

    async def _write_end(self, status: int) -> bool:
        if self._journal is None or self._is_left:
            return True
        try:
            await self._journal.close(status)
        except TakenOver:
            return False
        except (TimedOut, JournalRefused) as error:
            self._progress.warn(f"cannot record that the job has finished: {error}")
        return True

    async def _drain(self) -> None:
        """Wait for the remaining output, then finish."""
        missing = await asyncio.gather(*self._following, return_exceptions=True)
        if self._exit_status is None or self._exit_status.done():
            return  # The run ended in the meantime and cancelled the readers.
        for each in missing:
            if isinstance(each, str) and each:
                self._progress.warn(
                    f"not all output could be read: {each}; try `quorate task logs`"
                )
        is_broken = any(isinstance(each, BrokenPipeError) for each in missing)
        status = self._scheduler.exit_status
        for each in missing:
            if isinstance(each, BaseException) and not isinstance(each, BrokenPipeError):
                self._progress.warn(f"the output could not be written: {each}")
                status = status or 1
        self._finish(BROKEN_PIPE if is_broken else self._interrupted or status)

    def _interrupt(self, status: int) -> None:
        self._interrupts += 1
        self._interrupted = self._interrupted or status
        live = [f"{self._driver.framework_id}/{task}" for task in self._scheduler.live]
        if self._journal is not None and (status == TERMINATED or self._interrupts > 1):
            self._finish(self._interrupted, failover=self._interrupts == 1)
            return
        if self._interrupts > 1:
            if live:
                self._progress.warn(
                    f"exiting immediately; {', '.join(live[:10])}{' …' if len(live) > 10 else ''} "
                    f"may still be running; the masters kill remaining tasks in {FAILOVER_S:.0f} s"
                )
            self._finish(self._interrupted, failover=True)
            return
        if live:
            self._progress.warn("killing the tasks; press ctrl-C again to exit immediately")
        self._kill(status)

    def _kill(self, status: int) -> None:
        self._close(status)
        self._scheduler.kill_all(self._driver)

    def _follow(self, status: TaskStatus, address: str) -> None:
        if status.task_id in self._follows:
            return
        ended = self._follows[status.task_id] = asyncio.Event()
        output = self._outputs.get(status.agent_id)
        if output is None:
            locate = partial(find_agent, self._masters, self._reader)
            connect = partial(self._connector.connect, status.agent_id)
            output = AgentOutput(address, self._reader, locate, self._progress.warn, connect)
            self._outputs[status.agent_id] = output
        mark = self._job.tasks[status.task_id][1]
        prefix = f"{mark}| ".encode() if mark else b""
        for file, sink in (("stdout", write_stdout), ("stderr", write_stderr)):
            source = Source(status.framework_id, status.task_id, file, prefix, sink)
            task = asyncio.get_running_loop().create_task(follow(output, source, ended))
            task.add_done_callback(self._check_pipe)
            self._following.append(task)

    def _check_pipe(self, task: asyncio.Task[str]) -> None:
        """Kill the tasks if the output pipe was closed, as SIGPIPE would kill a local command."""
        if not task.cancelled() and isinstance(task.exception(), BrokenPipeError):
            self._kill(BROKEN_PIPE)

    async def _watch(self) -> None:
        """Warn about delays in launching, and fail at the timeout."""
        loop = asyncio.get_running_loop()
        started_s = problem_s = loop.time()
        reported, reported_s = "", 0.0
        has_volumes = not self._job.volumes
        while not self._scheduler.is_launched:
            await asyncio.sleep(0.25)
            if not has_volumes and self._driver.is_subscribed:
                absent = await find_absent_volume(
                    self._masters, self._reader, self._job.volumes, self._role
                )
                if absent:
                    self.aborted(absent)
                    return
                has_volumes = absent is not None
            now_s = loop.time()
            waited_s = now_s - started_s
            problem = await self._explain_delay(now_s - problem_s)
            if not problem and self._driver.is_subscribed and not self._scheduler.waiting:
                problem_s = now_s
            if 0 < self._options.timeout_s <= waited_s:
                self.aborted(
                    f"gave up after {self._options.timeout_s:g} s: "
                    f"{await self._explain_delay(inf) or 'not all tasks were launched'}"
                )
                return
            if problem and (problem != reported or now_s - reported_s >= REPEAT_S):
                reported, reported_s = problem, now_s
                self._progress.warn(f"waiting {waited_s:.0f} s: {problem}")

    async def _explain_delay(self, waited_s: float) -> str:
        if not self._driver.is_subscribed:
            return self._explain_masters() if waited_s >= QUIET_S else ""
        shortage = self._scheduler.explain_waiting() if waited_s >= WAITING_S else ""
        if not shortage:
            return ""
        # Offers show only matching resources, but the masters see the whole cluster.
        return await self._query_shortage() or f"{shortage}; {AGENTS_HINT}"

    async def _query_shortage(self) -> str:
        """Return the masters' explanation of the shortage, cached for `REPEAT_S`, or ""."""
        now_s = asyncio.get_running_loop().time()
        if now_s - self._shortage_s >= REPEAT_S:
            self._shortage_s = now_s
            self._shortage = await find_shortage(
                self._masters, self._reader, self._driver.framework_id
            )
        return self._shortage

    def _explain_masters(self) -> str:
        unreachable = self._driver.unreachable_masters
        tried = ", ".join(f"{name} ({why or 'no response'})" for name, why in unreachable.items())
        if len(unreachable) < len(self._masters):
            return "no leader is elected yet; is a quorum of masters running?"
        return f"no master responds at {tried}; start `quorate master` or pass --masters"


async def run_job(
    job: Job, framework: Framework, progress: ProgressPrinter, options: RunOptions
) -> int:
    """Run the job and return the exit status. Raises: ValueError for a bad address or secret."""
    reader = identify_reader(framework)

    def print_detached(framework_id: str, tasks: list[str]) -> None:
        names = [f"{framework_id}/{task}" for task in tasks]
        progress.print_result(names, {"framework": framework_id, "tasks": names})
        progress.say(
            f"detached; the tasks run for at most {DETACHED_FAILOVER_S / 86_400:.0f} days; "
            f"`quorate framework teardown {framework_id}` stops them"
        )

    runner = Runner(job, framework, reader, progress, options, on_detached=print_detached)
    return await runner.run()


async def run_durable_job(
    name: str, job: Job | None, framework: Framework, progress: ProgressPrinter, options: RunOptions
) -> int:
    """Run as one replica of a durable job and return the exit status. Raises: as `run_job`."""
    from schedulers.run.replicated import Replica  # Imported lazily for a fast start-up.

    async def run_as_leader(job: Job, framework: Framework, journal: RunJournal) -> int:
        return await run_job(job, framework, progress, replace(options, journal=journal))

    return await Replica(name, job, framework, progress).run(run_as_leader, options.timeout_s)
