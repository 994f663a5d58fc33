"""A durable queue of notifications about failed and missed runs."""

import asyncio
from collections import Counter
from collections.abc import Sequence
from typing import Protocol

from msgspec.structs import replace

from protocol.support.library_logging import log
from schedulers.cron.job import Job
from schedulers.cron.records import Run
from schedulers.role_limits import limit_for_role
from schedulers.sdk import Backoff, Record, Term

QUEUED_MAX = 1000  # for each channel, shared by the roles; further notifications are dropped
ATTEMPTS_MAX = 10
BACKOFF = Backoff(initial_s=1, factor=2, max_s=300)


class Notification(Record, frozen=True):
    """A run that failed or was missed. It is stored until a channel has delivered it."""

    id: str  # The same for each attempt, so that a receiver can drop duplicates.
    run: Run
    owner: str
    is_disabled: bool
    attempts: int = 0
    role: str = ""  # Empty: the implicit role.


class DeliveryError(Exception):
    """A channel could not deliver a notification. The message contains no secret."""


class Channel(Protocol):
    """A way to deliver notifications. `name` is part of its queue's table name."""

    name: str

    def accepts(self, job: Job) -> bool:
        """Return whether the channel has a recipient for this job."""

    async def send(self, notification: Notification) -> None:
        """Deliver one notification within a bounded time. Raises: DeliveryError."""


class Outbox:
    """Sends each notification after its run is durable. A failover can repeat a delivery."""

    def __init__(self, term: Term, channels: Sequence[Channel]) -> None:
        self.dropped = 0  # In this term.
        self._term, self._channels = term, channels
        self._implicit_role = term.implicit_role
        self._queues = {
            each.name: term.store.table(
                f"cron.outbox.{each.name}",
                Notification,
                role_of=lambda _, value: self._role_of(value),
            )
            for each in channels
        }
        self._counts = {
            name: Counter(map(self._role_of, queue.values()))
            for name, queue in self._queues.items()
        }
        self._has_work = {each.name: asyncio.Event() for each in channels}

    def add(self, job: Job, run: Run) -> None:
        """Queue a notification on each channel that accepts it."""
        role, roles = job.role or self._implicit_role, self._term.framework.roles
        for channel in self._channels:
            if not channel.accepts(job):
                continue
            counts = self._counts[channel.name]
            if counts[role] >= limit_for_role(QUEUED_MAX, role, counts, roles):
                self._drop(channel, run, "the queue is full")
                continue
            key = f"{self._term.rng.getrandbits(64):016x}"
            self._queues[channel.name][key] = Notification(
                key, run, job.owner, job.disabled, role=job.role
            )
            counts[role] += 1
            self._has_work[channel.name].set()

    async def deliver(self) -> None:
        """Deliver notifications until cancelled."""
        async with asyncio.TaskGroup() as group:
            for channel in self._channels:
                group.create_task(self._deliver_on(channel))

    async def _deliver_on(self, channel: Channel) -> None:
        queue, has_work = self._queues[channel.name], self._has_work[channel.name]
        while True:
            while not queue:
                has_work.clear()
                await has_work.wait()
            notification = next(iter(queue.values()))
            is_durable = asyncio.Event()
            self._term.store.after_commit(is_durable.set)
            await is_durable.wait()
            try:
                await channel.send(notification)
            except DeliveryError as error:
                attempts = notification.attempts + 1
                del queue[notification.id]  # A retry goes last, so that it blocks no other.
                if attempts == ATTEMPTS_MAX:
                    self._counts[channel.name][self._role_of(notification)] -= 1
                    self._drop(channel, notification.run, str(error))
                    continue
                self._term.store.require_room({})
                queue[notification.id] = replace(notification, attempts=attempts)
                log.warning("notification failed; retrying", channel=channel.name, error=str(error))
                await asyncio.sleep(BACKOFF.delay_s(attempts))
            else:
                del queue[notification.id]
                self._counts[channel.name][self._role_of(notification)] -= 1

    def _role_of(self, notification: Notification) -> str:
        return notification.role or self._implicit_role

    def _drop(self, channel: Channel, run: Run, reason: str) -> None:
        self.dropped += 1
        log.warning("notification dropped", channel=channel.name, run=run.key, reason=reason)
