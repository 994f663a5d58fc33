"""A kept run: one replica leads it, the others wait to take it up, and all end in the same way."""

import asyncio
import contextlib
import getpass
import os
import secrets
import signal
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import replace

from protocol.errors import Denied, QuorateError, TimedOut
from protocol.messages.values import TaskStatus
from rlog.client.election import Election, Leadership
from rlog.client.journal import Journal
from rlog.client.requests import Refusal
from schedulers.driver import Driver, Scheduler
from schedulers.identity import Framework
from schedulers.keeper import StateClient
from schedulers.run.errors import JobError, TakenOver
from schedulers.run.job import Job
from schedulers.run.progress import Screen
from schedulers.run.run_journal import JOURNAL, Logbook, Order, Story, read_story
from schedulers.run.runner import DETACHED_FAILOVER_S

SPACE = "run/"  # before the name of a run
LEASE = "leader"
REPLICA = "replica/"  # before the name of one, on a lease that says that it waits
REPLICA_TTL_S = 60.0  # masters may be away for most of it, and who waits is an heir still
ANSWER_S = 5.0  # leaders are replaced in less
PATIENCE_S = 3.0  # the lease of a leader that died has ended by then
TASKS_MAX = 10_000  # whose ends have room in a space

Play = Callable[[Job, Framework, Logbook], Awaitable[int]]


class Replica:
    """One process that was told to run something kept."""

    def __init__(self, name: str, job: Job | None, framework: Framework, screen: Screen) -> None:
        """Without a job it takes up what there is. Raises: JobError, ValueError."""
        if job is not None and len(job.tasks) > TASKS_MAX:
            raise JobError(f"--keep: {len(job.tasks)} tasks; at most {TASKS_MAX} are remembered")
        self._name, self._framework, self._screen = name, framework, screen
        self._order = None if job is None else Order.of(job, framework)
        self._is_in_touch = True  # else a run may have ended, and we would begin it again
        self._keeper = StateClient(framework, f"{SPACE}{name}", deadline_s=ANSWER_S)
        who = f"{getpass.getuser()}@{socket.gethostname()}"
        self._who = f"{who} pid {os.getpid()}"
        self._me = f"{self._who}, {secrets.token_hex(4)}"

    async def run(self, play: Play, timeout_s: float) -> int:
        """Return the exit status of the run, whoever leads it to its end.

        Raises: JobError when there is another of this name, or none without an order; Fault.
        """
        async with self._keeper:
            story = await self._reach(timeout_s)
            if story is None:
                return 1
            self._check(story)
            presence = Election(self._keeper, f"{REPLICA}{self._me}", self._who, REPLICA_TTL_S)
            while True:
                try:
                    async with presence.leading() as waiting, self._leading() as epoch:
                        return await self._lead(epoch, waiting, play)
                except TakenOver:
                    self._screen.warn(f"another replica has taken {self._name} over")
                    for number in (signal.SIGINT, signal.SIGTERM):
                        asyncio.get_running_loop().remove_signal_handler(number)
                except TimedOut as error:
                    self._screen.warn(f"waiting: {error}")
                self._is_in_touch = False

    async def _reach(self, timeout_s: float) -> Story | None:
        """Return how far the run is; None when the masters do not say so in time."""
        started_s = asyncio.get_running_loop().time()
        while True:
            try:
                return await read_story(self._keeper)
            except TimedOut as error:
                self._screen.warn(f"waiting: {error}")
            if 0 < timeout_s <= asyncio.get_running_loop().time() - started_s:
                self._screen.warn(f"gave up after {timeout_s:g} s")
                return None

    def _check(self, story: Story) -> None:
        """Raise JobError when this is not what was asked for."""
        begun = story.begun if story.over is None else None
        if begun is None and self._order is None:
            raise JobError(f"no run is kept as {self._name}: give a command to begin one")
        if begun is not None and self._order not in (None, begun.order):
            raise JobError(
                f"another command is kept as {self._name}: `quorate run --keep {self._name}` "
                "takes it up, ctrl-C there ends it"
            )

    @contextlib.asynccontextmanager
    async def _leading(self) -> AsyncIterator[int]:
        """Wait until this replica leads, and give its token.

        Who could not renew the lease leads on until another has won it: that one fences us.
        """
        won: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        standing = asyncio.get_running_loop().create_task(self._stand(won))
        try:
            await asyncio.wait([won], timeout=PATIENCE_S)
            if not won.done():
                leases = (await self._keeper.describe()).leases
                leader = next((each.holder for each in leases if each.name == LEASE), "nobody")
                self._screen.say(f"{leader} leads {self._name}; waiting to take it up")
            yield await won
        finally:
            standing.cancel()
            await asyncio.wait([standing])

    async def _stand(self, won: asyncio.Future[int]) -> None:
        election = Election(self._keeper, LEASE, self._who)
        try:
            while True:
                async with election.leading() as leadership:
                    if not won.done():
                        won.set_result(leadership.token)
                    await leadership.lost.wait()
        except QuorateError as fault:
            if not won.done():
                won.set_exception(fault)

    async def _lead(self, epoch: int, waiting: Leadership, play: Play) -> int:
        """Go on where the replica before us was, or begin. Raises: TakenOver, JobError."""
        await self._cease_waiting(waiting)
        writer = await Journal(self._keeper, JOURNAL).claim(self._me)
        logbook = Logbook(await read_story(self._keeper), writer, self._list_waiting)
        over = logbook.story.over
        if over is not None:
            await self._bury(logbook.story, epoch)
            if self._me in over.heirs:
                await self._tidy()
                return over.exit_status
        if over is not None or logbook.story.begun is None:
            if not self._is_in_touch:
                self._screen.warn(f"{self._name} has ended, it is not known how; nothing was begun")
                await self._tidy()
                return 1
            self._check(Story())
            assert self._order is not None
            await logbook.begin(self._order)
        else:
            self._check(logbook.story)
            ended = len(logbook.story.ends)
            self._screen.say(f"taking {self._name} up; {ended} of its tasks have ended")
        status = await play(*self._cast(logbook.story, epoch), logbook)
        if logbook.story.over is not None:
            await self._tidy()
        return status

    async def _cease_waiting(self, waiting: Leadership) -> None:
        """Be no heir any more, and know whether we were one all the time."""
        try:
            await self._keeper.release(waiting.held)
        except Refusal:  # nobody has heard of us for long, or it was removed with the run
            self._is_in_touch = False

    def _cast(self, story: Story, epoch: int) -> tuple[Job, Framework]:
        """Return the job, and the framework as which we lead it."""
        assert story.begun is not None
        order = story.begun.order
        return order.make_job(), replace(
            self._framework,
            name=order.name,
            roles=(order.role,),
            user=order.user,
            revocable=order.revocable,
            is_region_aware=order.is_region_aware,
            failover_timeout_s=DETACHED_FAILOVER_S,
            framework_id=story.framework_id,
            token=story.begun.token,
            epoch=epoch,
        )

    async def _bury(self, story: Story, epoch: int) -> None:
        """End the framework of a run that is over: who wrote so may have died before it did."""
        with contextlib.suppress(Denied):
            await Driver(self._cast(story, epoch)[1], Undertaker()).run()

    async def _list_waiting(self) -> list[str]:
        """Return the replicas that wait."""
        leases = (await self._keeper.describe()).leases
        names = [each.name for each in leases if each.name.startswith(REPLICA)]
        return [name.removeprefix(REPLICA) for name in names]

    async def _tidy(self) -> None:
        """Leave nothing in the log, unless others are still to learn how it ended."""
        with contextlib.suppress(QuorateError):
            if not await self._list_waiting():
                await self._keeper.remove_space()


class Undertaker(Scheduler):
    """Ends its framework."""

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        driver.stop()
