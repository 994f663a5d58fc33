"""The executor API. An executor is a program that runs a framework's tasks in one container.

Subclass `Executor`, override `run`, and pass an instance to `serve`. The library connects to the
agent, resends unacknowledged status updates, and reconnects when the agent restarts.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from protocol.messages.executor import (
    ExecutorMessage,
    ExecutorNote,
    ExecutorStatus,
    KillInExecutor,
    LaunchInExecutor,
    ShutdownExecutor,
)
from protocol.messages.values import Label, TaskDescription, TaskState
from schedulers.executor_session import SOCKET, ExecutorSession

__all__ = ["SOCKET", "AgentConnection", "Executor", "Link", "TaskResult", "serve"]


@dataclass(frozen=True, slots=True)
class TaskResult:
    """The terminal status that `Executor.run` returns for a task.

    - `message`: a text for people, which is truncated to 500 characters.
    - `data`: up to 384 KiB for the scheduler, which finds them in `TaskStatus.data`.
    - `labels`: up to 16 KiB of key-value pairs, which listings also show.
    - `is_failed`: the task ends as FAILED instead of FINISHED.
    """

    message: str = ""
    data: bytes = b""
    labels: tuple[Label, ...] = ()
    is_failed: bool = False


class Executor:
    """Base class of a custom executor. All its tasks run concurrently on one event loop.

    The methods must not block. `link` is the executor's `AgentConnection`, which is set before the
    first task starts. Use it to report progress and to send messages to the scheduler.
    """

    link: AgentConnection

    async def run(self, task: TaskDescription) -> TaskResult | str | None:
        """Run one task. The task is reported as RUNNING when this method is called.

        If the method returns, the task is FINISHED, and the returned text becomes the status
        message. Return a `TaskResult` to add data or labels. If the method raises an exception, the
        task is FAILED. A kill or a shutdown cancels the coroutine, and the task is then KILLED. The
        method must stop any work that it started when it is cancelled.

        Mesos: `launchTask`. Cancellation replaces `killTask` and `shutdown`.
        """
        raise NotImplementedError

    def framework_message(self, content: bytes) -> None:
        """Called with a message from the scheduler. Delivery is best effort.

        An exception in this method ends the executor.

        Mesos: `frameworkMessage`.
        """
        self.noted(content)

    def noted(self, content: bytes) -> None:
        """Deprecated alias of `framework_message`."""


@dataclass(frozen=True, slots=True)
class _Run:
    """A task that has not ended."""

    task_id: str
    work: asyncio.Future[TaskResult | str | None]


class AgentConnection:
    """An executor's connection to its agent. Mesos calls this `ExecutorDriver`."""

    def __init__(self, executor: Executor, environment: Mapping[str, str] | None = None) -> None:
        """Attach to the executor. `environment` defaults to the process environment.

        Raises: KeyError if QUORATE_EXECUTOR_TOKEN or QUORATE_SANDBOX is not set. The agent sets
        both in an executor's container.
        """
        environment = os.environ if environment is None else environment
        self._executor = executor
        self._session = ExecutorSession(self._handle, environment)
        self._runs: dict[int, _Run] = {}
        self._is_ending = False
        executor.link = self

    async def serve(self) -> None:
        """Run tasks, reconnecting as needed, until the agent shuts the executor down.

        On shutdown it cancels all tasks, and returns when the agent has acknowledged their terminal
        statuses.
        """
        await self._session.serve()

    def tell(self, content: bytes) -> None:
        """Deprecated alias of `send_message`."""
        self.send_message(content)

    def send_message(self, content: bytes) -> None:
        """Send a best-effort message, which arrives in `Scheduler.framework_message`.

        The message is dropped if the agent is disconnected, and it is never retried.
        """
        self._session.send(ExecutorNote(content))

    def progress(
        self,
        task: TaskDescription,
        message: str = "",
        *,
        data: bytes = b"",
        labels: Sequence[Label] = (),
    ) -> None:
        """Send a RUNNING status update. The arguments are those of `TaskResult`.

        Updates wait in this process while the scheduler is behind, so await `drain` between many.
        The call has no effect if the task has ended.

        Raises: ValueError if the data or the labels are too large.
        """
        for launch in self._launches_of(task):
            state = TaskState.RUNNING
            self._session.report(ExecutorStatus(launch, 0, state, message, data, tuple(labels)))

    async def drain(self, task: TaskDescription) -> None:
        """Wait until only a few of the task's status updates are still waiting in this process."""
        for launch in self._launches_of(task):
            await self._session.drain(launch)

    def _launches_of(self, task: TaskDescription) -> list[int]:
        return [launch for launch, run in self._runs.items() if run.task_id == task.task_id]

    def _handle(self, message: ExecutorMessage) -> None:
        match message:
            case LaunchInExecutor(launch, description):
                work = asyncio.ensure_future(self._executor.run(description))
                self._runs[launch] = _Run(description.task_id, work)
                self._session.report(ExecutorStatus(launch, 0, TaskState.RUNNING))
                work.add_done_callback(lambda work: self._end(launch))
            case KillInExecutor(launch) if launch in self._runs:
                self._runs[launch].work.cancel()
            case ExecutorNote(content):
                self._executor.framework_message(content)
            case ShutdownExecutor():
                self._is_ending = True
                for run in self._runs.values():
                    run.work.cancel()
        if self._is_ending and self._session.is_idle:
            self._session.stop()

    def _end(self, launch: int) -> None:
        work = self._runs.pop(launch).work
        if work.cancelled():  # The coroutine may never have started.
            self._session.report(ExecutorStatus(launch, 0, TaskState.KILLED))
            return
        error = work.exception()
        if error is None:
            try:
                self._session.report(_status_of(launch, work.result()))
            except (TypeError, ValueError) as invalid:
                error = invalid
        if error is not None:
            message = f"{type(error).__name__}: {error}"
            self._session.report(ExecutorStatus(launch, 0, TaskState.FAILED, message))


def _status_of(launch: int, result: TaskResult | str | None) -> ExecutorStatus:
    if not isinstance(result, TaskResult):
        result = TaskResult(str(result or ""))
    state = TaskState.FAILED if result.is_failed else TaskState.FINISHED
    return ExecutorStatus(launch, 0, state, result.message, result.data, tuple(result.labels))


Link = AgentConnection  # Deprecated alias.


def serve(executor: Executor) -> None:
    """Run the executor on a new event loop until the agent shuts it down.

    Call this from the main program of the executor's container.

    Raises: KeyError if the process does not run in an executor's container.
    """

    async def run() -> None:
        await AgentConnection(executor).serve()

    asyncio.run(run())
