"""A simulated agent: it speaks the real protocol to the masters, and its tasks are only timers."""

import asyncio
import contextvars
import random
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from agent.metrics_hooks import NullAgentHooks
from agent.rpc.master_session import Session
from protocol.credentials import Credentials
from protocol.messages import agent as wire
from protocol.messages.link import LinkRole
from protocol.messages.values import (
    Attribute,
    TaskDescription,
    TaskReason,
    TaskState,
    TaskStatus,
    Verdict,
    Volume,
    VolumeState,
)
from protocol.model.start_deadline import explain_late_start
from protocol.model.task import is_ended
from protocol.model.task_files import TASK_FILES
from protocol.model.task_permissions import ALLOWS
from protocol.resources import Resources
from protocol.security.handshake import LinkIdentity
from protocol.transport.reconnecting_client import ConnectionTimeouts

RESEND_S = 2.0  # of unacknowledged statuses
CHECK_S = 1.0  # from a task's start until its checks pass
KILL_S = 0.05  # from a kill until the task's end


class SimulatedTask:
    """One launch on a simulated agent. `status` is its latest status."""

    def __init__(self, agent: "SimulatedAgent", launch: wire.Launch) -> None:
        self.agent = agent
        self.description: TaskDescription = launch.description
        self.task_id = launch.description.task_id
        self.role = launch.role
        self.kill_reason: TaskReason | None = None  # of the first kill that reached the agent
        self.started_at = agent.now()
        self.ended_at: float | None = None
        self.used_mem_bytes = 0  # A resize to less memory is refused.
        self.status = TaskStatus(launch.framework_id, self.task_id, agent.name, launch.launch)
        self.unacknowledged: list[TaskStatus] = []

    @property
    def is_running(self) -> bool:
        """Whether the task has not ended."""
        return self.ended_at is None

    def after(self, delay_s: float, action: Callable[[], None]) -> None:
        """Call `action` after a delay in virtual time."""
        self.agent.call_later(delay_s, action)

    def exit(self, code: int = 0) -> None:
        """End the task with this exit code."""
        state = TaskState.FAILED if code else TaskState.FINISHED
        text = f"exited with code {code}"
        self.end(state, TaskReason.COMMAND_EXITED, exit_code=code, message=text)

    def pass_checks(self) -> None:
        """Report that all of the task's health and readiness checks pass."""
        names = {"readiness" if each.is_readiness else "health" for each in self.description.checks}
        if names:
            self.report(reason=TaskReason.CHECKED, **dict.fromkeys(names, Verdict.PASSING))

    def fail_health_check(self) -> None:
        """Kill the task, as an agent does after too many failed health checks."""
        self.end(TaskState.KILLED, TaskReason.UNHEALTHY, message="the health check failed")

    def resize(self, resize: wire.Resize) -> None:
        """Internal: apply a resize to `description`, or refuse it."""
        if resize.number <= self.status.resize:
            return
        is_refused = resize.resources.scalars.get("mem", 0) < self.used_mem_bytes
        if not is_refused:
            self.description = replace(self.description, resources=resize.resources)
        self.report(
            reason=TaskReason.RESIZE_REFUSED if is_refused else TaskReason.RESIZED,
            message="the task uses more memory than that" if is_refused else "",
            resize=resize.number,
            resize_refused=is_refused,
        )

    def end(self, state: TaskState, reason: TaskReason, **fields: Any) -> None:
        """Report a terminal status, and end the rest of the task's group unless it finished."""
        if not self.is_running:
            return
        self.report(state=state, reason=reason, **fields)
        group = self.description.group
        if group.size and state != TaskState.FINISHED:
            for task in self.agent.tasks:
                if task.description.group.name == group.name:
                    task.end(TaskState.KILLED, TaskReason.GROUP_ENDED)

    def report(self, **fields: Any) -> None:
        """Send a status with these fields changed. An ended task sends nothing."""
        if not self.is_running:
            return
        stamp_ns = int(self.agent.now() * 1e9)
        sequence = self.status.sequence + 1
        self.status = replace(self.status, sequence=sequence, stamp_ns=stamp_ns, **fields)
        if is_ended(self.status.state):
            self.ended_at = self.agent.now()
        self.unacknowledged.append(self.status)
        self.agent.send_statuses(self)


def run_command(task: SimulatedTask) -> None:
    """The default behaviour of a task, chosen by its command.

    `true`, `false`, `exit CODE` and `sleep SECONDS` end as they would in a shell, also behind
    `sh -c`. Any other command runs until it is killed. All checks pass after one second.
    """
    command = task.description.command
    match " ".join(command[2:3]).split() if command[1:2] == ("-c",) else list(command):
        case ["true"]:
            task.after(0.01, task.exit)
        case ["false"]:
            task.after(0.01, lambda: task.exit(1))
        case ["exit", code] if code.isdecimal():
            task.after(0.01, lambda: task.exit(int(code)))
        case ["sleep", seconds] if seconds.replace(".", "", 1).isdecimal():
            task.after(float(seconds), task.exit)
    task.after(CHECK_S, task.pass_checks)


class SimulatedAgent:
    """An agent whose id and hostname are `name`. It keeps volumes, but no files."""

    def __init__(
        self,
        name: str,
        masters: tuple[str, ...],
        resources: Resources,
        attributes: tuple[Attribute, ...],
        *,
        on_launch: Callable[[SimulatedTask], None],
        on_kill: Callable[[SimulatedTask], None] = lambda task: None,
        now: Callable[[], float],
        rng: random.Random,
        permissions: tuple[str, ...] = (),
    ) -> None:
        self._isolation = (TASK_FILES, *(ALLOWS + each for each in permissions))
        self.name, self.now = name, now
        self.volumes: dict[str, Volume] = {}
        self._resources, self._attributes, self._on_launch = resources, attributes, on_launch
        self._tasks: dict[int, SimulatedTask] = {}  # by launch, until its end is acknowledged
        self._launched: set[int] = set()
        self._masters, self._on_kill, self._rng = masters, on_kill, rng
        self.boot()

    def boot(self) -> None:
        """Internal: start in the current process, and report the tasks that a reboot has ended."""
        self._context = contextvars.copy_context()
        identity = LinkIdentity(LinkRole.AGENT, self.name, "", Credentials.insecure())
        self._session: Session = Session(
            self._masters, identity, self._rng, ConnectionTimeouts(), NullAgentHooks()
        )
        self._session.on_leader = self._register
        self._session.on_message = self._received
        for task in self._tasks.values():
            if not is_ended(task.status.state):
                ended_at, task.ended_at = task.ended_at, None
                task.end(TaskState.FAILED, TaskReason.AGENT_RESTARTED, message="the host rebooted")
                task.ended_at = ended_at
        self._session.start()
        self._resend()

    @property
    def tasks(self) -> list[SimulatedTask]:
        """The running tasks."""
        return [task for task in self._tasks.values() if task.is_running]

    @property
    def is_registered(self) -> bool:
        """Whether the leading master has accepted the agent."""
        return self._session.is_registered

    def call_later(self, delay_s: float, action: Callable[[], None]) -> None:
        """Call `action` in the agent's process after a delay."""
        asyncio.get_running_loop().call_later(delay_s, action, context=self._context.copy())

    def send_statuses(self, task: SimulatedTask) -> None:
        """Internal: send a task's unacknowledged statuses from the agent's process."""
        self.call_later(0, lambda: self._session.send_statuses(task.unacknowledged))

    def _resend(self) -> None:
        waiting = [status for task in self._tasks.values() for status in task.unacknowledged]
        self._session.send_statuses(waiting)
        self.call_later(RESEND_S, self._resend)

    def _register(self) -> None:
        registration = wire.RegisterAgent(
            agent_id=self.name,
            hostname=self.name,
            address=f"{self.name}:7001",
            resources=self._resources,
            attributes=self._attributes,
            tasks=tuple(task.status for task in self._tasks.values()),
            volumes=tuple(self.volumes.values()),
            isolation=self._isolation,
            keeps_volumes=True,
            can_resize=True,
        )
        self._session.register(registration)

    def _received(self, message: wire.AgentMessage, size_bytes: int) -> None:
        match message:
            case wire.LaunchTasks(launches):
                new = [each for each in launches if each.launch not in self._launched]
                for task in [self._start(each) for each in new]:
                    if task.is_running:
                        self._on_launch(task)
            case wire.KillTasks(kills):
                for kill in kills:
                    self._kill(kill)
            case wire.ResizeTasks(resizes):
                for resize in resizes:
                    if resized := self._tasks.get(resize.launch):
                        resized.resize(resize)
            case wire.AcknowledgeStatuses(acknowledgements):
                for each in acknowledgements:
                    self._acknowledged(each.launch, each.sequence)
            case wire.KeepVolumes(volumes):
                kept = [replace(each, state=VolumeState.READY) for each in volumes]
                self.volumes |= {each.id: each for each in kept}
                self._session.send_reports([wire.VolumeReport(each) for each in kept])
            case wire.RemoveVolumes(volumes):
                gone = [replace(each, state=VolumeState.GONE) for each in volumes]
                for volume in gone:
                    self.volumes.pop(volume.id, None)
                self._session.send_reports([wire.VolumeReport(each) for each in gone])

    def _start(self, launch: wire.Launch) -> SimulatedTask:
        self._launched.add(launch.launch)
        task = self._tasks[launch.launch] = SimulatedTask(self, launch)
        if late := explain_late_start(launch.description, int(self.now() * 1e9)):
            task.end(TaskState.DROPPED, TaskReason.LAUNCH_FAILED, message=late)
        task.report(state=TaskState.RUNNING)
        if limit_ns := launch.description.completion_ns:
            end = partial(task.end, TaskState.KILLED, TaskReason.COMPLETION_TIME)
            task.after(limit_ns / 1e9, end)
        return task

    def _kill(self, kill: wire.Kill) -> None:
        if kill.launch not in self._launched:  # The kill overtook the launch.
            self._launched.add(kill.launch)
            description = TaskDescription(kill.task_id)
            launch = wire.Launch(kill.launch, kill.framework_id, description=description)
            self._tasks[kill.launch] = SimulatedTask(self, launch)
        if task := self._tasks.get(kill.launch):
            if task.is_running and task.kill_reason is None:
                task.kill_reason = kill.reason
                self._on_kill(task)
            task.after(KILL_S, partial(task.end, TaskState.KILLED, kill.reason))

    def _acknowledged(self, launch: int, sequence: int) -> None:
        if task := self._tasks.get(launch):
            task.unacknowledged = [each for each in task.unacknowledged if each.sequence > sequence]
            if not task.is_running and not task.unacknowledged:
                del self._tasks[launch]
