"""The logbook: what a kept run was asked for and how far it is, in a journal of the masters' log.

Masters know what is launched, and tell of each end until it is acknowledged. So only ends are
written down, each before its acknowledgement: what is neither here nor there was never launched.
"""

import asyncio
import contextlib
import secrets
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

import msgspec

from protocol.errors import TimedOut
from protocol.messages.framework import Revocable
from protocol.messages.values import TaskStatus
from rlog.client.journal import Journal, Writer
from rlog.client.keeper import StateClient
from rlog.client.requests import Refusal
from schedulers.identity import Framework
from schedulers.run.errors import NotKept, TakenOver
from schedulers.run.job import Job, Member

JOURNAL = "logbook"


@dataclass(frozen=True, slots=True)
class Order:
    """What was asked for: the same again is the same run."""

    name: str
    members: tuple[Member, ...]
    instances: int
    role: str
    user: str = ""
    revocable: Revocable = Revocable.REFUSED
    is_region_aware: bool = False

    @classmethod
    def of(cls, job: Job, framework: Framework) -> "Order":
        """Return the order to run this job as this framework."""
        return cls(
            job.name,
            tuple(job.members.values()),
            len(job.demands),
            framework.roles[0],
            framework.user,
            framework.revocable,
            framework.is_region_aware,
        )

    def make_job(self) -> Job:
        """Return the job."""
        return Job(self.name, self.members, self.instances)


class Begun(msgspec.Struct, frozen=True, tag="begun"):
    """Somebody asked for it; the token finds its framework from the first subscription on."""

    order: Order
    token: str


class Registered(msgspec.Struct, frozen=True, tag="registered"):
    """The masters know the framework; they never make another for this run."""

    framework_id: str


class Ended(msgspec.Struct, frozen=True, tag="ended"):
    """A task has ended so."""

    status: TaskStatus


class Over(msgspec.Struct, frozen=True, tag="over"):
    """Nothing is launched any more; the heirs are replicas that waited, and end in the same way."""

    exit_status: int
    heirs: tuple[str, ...]


Entry: TypeAlias = Begun | Registered | Ended | Over
_decoder: msgspec.json.Decoder[Entry] = msgspec.json.Decoder(Entry)


@dataclass(slots=True)
class Story:
    """What the entries say together; one that was written twice says the same."""

    begun: Begun | None = None
    framework_id: str = ""
    ends: dict[str, TaskStatus] = field(default_factory=dict)  # by task, in their order
    over: Over | None = None

    def follow(self, entry: Entry) -> None:
        """Take the next entry."""
        match entry:
            case Begun():
                self.begun = self.begun or entry
            case Registered(framework_id):
                self.framework_id = framework_id
            case Ended(status):
                self.ends.setdefault(status.task_id, status)
            case Over():
                self.over = self.over or entry


async def read_story(keeper: StateClient) -> Story:
    """Return how far the run is; empty when there is none. Raises: Fault."""
    story = Story()
    async for record in Journal(keeper, JOURNAL).read():
        story.follow(_decoder.decode(record.content))
    return story


class Logbook:
    """The story as its only writer goes on with it.

    Its methods raise TakenOver once another replica writes, NotKept when there is no room.
    """

    def __init__(
        self, story: Story, writer: Writer, list_heirs: Callable[[], Awaitable[Sequence[str]]]
    ) -> None:
        """`list_heirs` tells the replicas that wait."""
        self.story = story
        self.is_resumed = story.begun is not None  # there may be tasks that we did not launch
        self._writer = writer
        self._list_heirs = list_heirs
        self._registering: asyncio.Task[None] | None = None

    async def begin(self, order: Order) -> None:
        """Write down what is to be run, in place of a run that is over."""
        if self.story.over is not None:
            await self._writer.truncate(self._writer.next)
        self.story, self.is_resumed = Story(), False
        await self._write(Begun(order, secrets.token_hex(16)))

    def register(self, framework_id: str) -> None:
        """Write down by and by which framework it is."""
        if self.story.framework_id != framework_id:
            writing = self._register(framework_id)
            self._registering = asyncio.get_running_loop().create_task(writing)

    async def end(self, status: TaskStatus) -> None:
        """Return once it is durable how a task has ended, however long nobody leads."""
        if status.task_id in self.story.ends:
            return
        while True:
            try:
                await self._write(Ended(status))
                return
            except TimedOut:
                continue  # written once or twice, it says the same

    async def close(self, exit_status: int) -> None:
        """Write down how the run ends. Raises: TimedOut."""
        await self._write(Over(exit_status, tuple(await self._list_heirs())))

    async def _register(self, framework_id: str) -> None:
        with contextlib.suppress(TimedOut, TakenOver, NotKept):  # the token finds it for long
            await self._write(Registered(framework_id))

    async def _write(self, entry: Entry) -> None:
        try:
            await self._writer.append((msgspec.json.encode(entry),))
        except Refusal as refusal:
            raise TakenOver if refusal.reason == "FENCED" else NotKept(str(refusal)) from None
        self.story.follow(entry)
