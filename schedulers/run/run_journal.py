"""The journal that records a durable job's specification and progress in the masters' log.

The masters know all active tasks and resend each terminal status until it is acknowledged. The
journal therefore records only terminal statuses, each before its acknowledgement. A task that is
unknown to both the masters and the journal was never launched.
"""

import asyncio
import contextlib
import secrets
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import TypeAlias

import msgspec

from protocol.errors import TimedOut
from protocol.messages.framework import Revocable
from protocol.messages.values import TaskStatus
from rlog.client.journal import Journal, Writer
from rlog.client.keeper import StateClient
from rlog.client.requests import Refusal
from schedulers.identity import Framework
from schedulers.run.errors import JournalRefused, TakenOver
from schedulers.run.job import Job, Member
from schedulers.run.task_flags import with_check_defaults

JOURNAL = "logbook"  # A stored name, like the tags and fields below.


@dataclass(frozen=True, slots=True)
class JobSpec:
    """The specification of a durable job. Its field names are stored in the journal."""

    name: str
    members: tuple[Member, ...]
    instances: int
    role: str
    user: str = ""
    revocable: Revocable = Revocable.REFUSED
    is_region_aware: bool = False

    @classmethod
    def of(cls, job: Job, framework: Framework) -> "JobSpec":
        """Return the specification for running this job as this framework."""
        return cls(
            job.name,
            tuple(job.members.values()),
            len(job.demands),
            framework.roles[0],
            framework.user,
            framework.revocable,
            framework.is_region_aware,
        )

    def matches(self, other: "JobSpec") -> bool:
        """Return whether both describe the same job, treating unset check values as defaults."""
        return self._normalized() == other._normalized()

    def _normalized(self) -> "JobSpec":
        members = []
        for member in self.members:
            checks = tuple(map(with_check_defaults, member.description.checks))
            members.append(replace(member, description=replace(member.description, checks=checks)))
        return replace(self, members=tuple(members))

    def make_job(self) -> Job:
        """Build the job from the specification."""
        return Job(self.name, self.members, self.instances)


class JobStarted(msgspec.Struct, frozen=True, tag="begun"):
    """The job was submitted. The token identifies its framework from the first subscription."""

    order: JobSpec
    token: str


class Registered(msgspec.Struct, frozen=True, tag="registered"):
    """The masters registered the framework. The job never gets a second one."""

    framework_id: str


class TaskEnded(msgspec.Struct, frozen=True, tag="ended"):
    """A task reached this terminal status."""

    status: TaskStatus


class JobFinished(msgspec.Struct, frozen=True, tag="over"):
    """The job is finished. `heirs` lists the standbys, which exit with the same status."""

    exit_status: int
    heirs: tuple[str, ...]


Entry: TypeAlias = JobStarted | Registered | TaskEnded | JobFinished
_decoder: msgspec.json.Decoder[Entry] = msgspec.json.Decoder(Entry)


@dataclass(slots=True)
class RunState:
    """The state that results from replaying the journal. Duplicate entries have no effect."""

    begun: JobStarted | None = None
    framework_id: str = ""
    # Keyed by task ID, in the order in which the tasks ended.
    ends: dict[str, TaskStatus] = field(default_factory=dict)
    over: JobFinished | None = None

    def apply(self, entry: Entry) -> None:
        """Apply the next entry."""
        match entry:
            case JobStarted():
                self.begun = self.begun or entry
            case Registered(framework_id):
                self.framework_id = framework_id
            case TaskEnded(status):
                self.ends.setdefault(status.task_id, status)
            case JobFinished():
                self.over = self.over or entry


async def read_run_state(client: StateClient) -> RunState:
    """Replay the journal. The state is empty if there is no job. Raises: QuorateError."""
    state = RunState()
    async for record in Journal(client, JOURNAL).read():
        state.apply(_decoder.decode(record.content))
    return state


class RunJournal:
    """The single writer of a durable job's journal.

    Its methods raise TakenOver if another replica has claimed the journal, and JournalRefused if
    the log refuses an entry, for example because the space is full.
    """

    def __init__(
        self, state: RunState, writer: Writer, list_standbys: Callable[[], Awaitable[Sequence[str]]]
    ) -> None:
        """`list_standbys` returns the names of the standby replicas."""
        self.state = state
        self.is_resumed = state.begun is not None  # An earlier replica may have launched tasks.
        self._writer = writer
        self._list_standbys = list_standbys
        self._registering: asyncio.Task[None] | None = None

    async def begin(self, order: JobSpec) -> None:
        """Record a new job, replacing a finished one."""
        if self.state.over is not None:
            await self._writer.truncate(self._writer.next)
        self.state, self.is_resumed = RunState(), False
        await self._write(JobStarted(order, secrets.token_hex(16)))

    def register(self, framework_id: str) -> None:
        """Record the framework ID in the background."""
        if self.state.framework_id != framework_id:
            writing = self._register(framework_id)
            self._registering = asyncio.get_running_loop().create_task(writing)

    async def end(self, status: TaskStatus) -> None:
        """Record a terminal status, retrying until it is durable."""
        if status.task_id in self.state.ends:
            return
        while True:
            try:
                await self._write(TaskEnded(status))
                return
            except TimedOut:
                continue  # A duplicate entry is harmless.

    async def close(self, exit_status: int) -> None:
        """Record the job's exit status. Raises: TimedOut."""
        await self._write(JobFinished(exit_status, tuple(await self._list_standbys())))

    async def _register(self, framework_id: str) -> None:
        # The token also identifies the framework.
        with contextlib.suppress(TimedOut, TakenOver, JournalRefused):
            await self._write(Registered(framework_id))

    async def _write(self, entry: Entry) -> None:
        try:
            await self._writer.append((msgspec.json.encode(entry),))
        except Refusal as refusal:
            raise (
                TakenOver if refusal.reason == "FENCED" else JournalRefused(str(refusal))
            ) from None
        self.state.apply(entry)
