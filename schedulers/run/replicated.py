"""Durable jobs: one replica leads, standbys wait to take over, and all exit with one status."""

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
from schedulers.run.job import DETACHED_FAILOVER_S, Job
from schedulers.run.progress import ProgressPrinter
from schedulers.run.run_journal import JOURNAL, JobSpec, RunJournal, RunState, read_run_state

SPACE = "run/"  # The prefix of a durable job's space.
LEASE = "leader"
REPLICA = "replica/"  # The prefix of the lease that each standby holds.
REPLICA_TTL_S = 60.0  # Long enough for a standby's lease to survive an outage of the masters.
REQUEST_TIMEOUT_S = 5.0  # A leader election of the masters takes less time than this.
ELECTION_WAIT_S = 3.0  # The lease of a dead leading replica expires within this time.
TASKS_MAX = 10_000  # The terminal statuses of this many tasks fit in one space.

RunJob = Callable[[Job, Framework, RunJournal], Awaitable[int]]


class Replica:
    """One `quorate run --durable` process."""

    def __init__(
        self, name: str, job: Job | None, framework: Framework, progress: ProgressPrinter
    ) -> None:
        """If `job` is None, resume the recorded job. Raises: JobError, ValueError."""
        if job is not None and len(job.tasks) > TASKS_MAX:
            raise JobError(
                f"--durable: the job has {len(job.tasks)} tasks; the limit is {TASKS_MAX}"
            )
        self._name, self._framework, self._progress = name, framework, progress
        self._spec = None if job is None else JobSpec.of(job, framework)
        # If this is false, the job may have ended unobserved, and starting it could run it twice.
        self._was_always_connected = True
        self._client = StateClient(framework, f"{SPACE}{name}", deadline_s=REQUEST_TIMEOUT_S)
        account = f"{getpass.getuser()}@{socket.gethostname()}"
        self._holder = f"{account} pid {os.getpid()}"
        self._replica_id = f"{self._holder}, {secrets.token_hex(4)}"

    async def run(self, run_as_leader: RunJob, timeout_s: float) -> int:
        """Return the job's exit status, whichever replica leads it to its end.

        Raises: JobError if a different job has this name, or if there is no job to resume;
        QuorateError if a request fails.
        """
        async with self._client:
            state = await self._read_state(timeout_s)
            if state is None:
                return 1
            self._check(state)
            presence = Election(
                self._client, f"{REPLICA}{self._replica_id}", self._holder, REPLICA_TTL_S
            )
            while True:
                try:
                    async with presence.leading() as waiting, self._leading() as epoch:
                        return await self._lead(epoch, waiting, run_as_leader)
                except TakenOver:
                    self._progress.warn(f"another replica has taken over {self._name}")
                    for number in (signal.SIGINT, signal.SIGTERM):
                        asyncio.get_running_loop().remove_signal_handler(number)
                except TimedOut as error:
                    self._progress.warn(f"waiting: {error}")
                self._was_always_connected = False

    async def _read_state(self, timeout_s: float) -> RunState | None:
        """Read the job's recorded state. Return None if the masters do not respond in time."""
        started_s = asyncio.get_running_loop().time()
        while True:
            try:
                return await read_run_state(self._client)
            except TimedOut as error:
                self._progress.warn(f"waiting: {error}")
            if 0 < timeout_s <= asyncio.get_running_loop().time() - started_s:
                self._progress.warn(f"gave up after {timeout_s:g} s")
                return None

    def _check(self, state: RunState) -> None:
        """Raise JobError if the recorded job conflicts with the command line."""
        begun = state.begun if state.over is None else None
        if begun is None and self._spec is None:
            raise JobError(f"no durable job is named {self._name}: pass a command to start one")
        if begun is not None and self._spec is not None and not self._spec.matches(begun.order):
            raise JobError(
                f"a different durable job is named {self._name}: resume it with `quorate run "
                ""
                f"--durable {self._name}`, then press ctrl-C to stop it"
            )

    @contextlib.asynccontextmanager
    async def _leading(self) -> AsyncIterator[int]:
        """Wait until this replica is elected, and yield its fencing token.

        A replica that cannot renew its lease keeps leading until a successor fences it.
        """
        won: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        campaign = asyncio.get_running_loop().create_task(self._campaign(won))
        try:
            await asyncio.wait([won], timeout=ELECTION_WAIT_S)
            if not won.done():
                leases = (await self._client.describe()).leases
                leader = next((each.holder for each in leases if each.name == LEASE), "no replica")
                self._progress.say(f"{leader} leads {self._name}; waiting as a standby")
            yield await won
        finally:
            campaign.cancel()
            await asyncio.wait([campaign])

    async def _campaign(self, won: asyncio.Future[int]) -> None:
        election = Election(self._client, LEASE, self._holder)
        try:
            while True:
                async with election.leading() as leadership:
                    if not won.done():
                        won.set_result(leadership.token)
                    await leadership.lost.wait()
        except QuorateError as error:
            if not won.done():
                won.set_exception(error)

    async def _lead(self, epoch: int, waiting: Leadership, run_as_leader: RunJob) -> int:
        """Resume the recorded job or start a new one. Raises: TakenOver, JobError."""
        await self._leave_standby(waiting)
        writer = await Journal(self._client, JOURNAL).claim(self._replica_id)
        journal = RunJournal(await read_run_state(self._client), writer, self._list_standbys)
        over = journal.state.over
        if over is not None:
            await self._tear_down(journal.state, epoch)
            if self._replica_id in over.heirs:
                await self._remove_space()
                return over.exit_status
        if over is not None or journal.state.begun is None:
            if not self._was_always_connected:
                self._progress.warn(
                    f"{self._name} ended with an unknown status; it was not restarted"
                )
                await self._remove_space()
                return 1
            self._check(RunState())
            assert self._spec is not None
            await journal.begin(self._spec)
        else:
            self._check(journal.state)
            ended = len(journal.state.ends)
            self._progress.say(f"resuming {self._name}; {ended} of its tasks have ended")
        status = await run_as_leader(*self._restore_job(journal.state, epoch), journal)
        if journal.state.over is not None:
            await self._remove_space()
        return status

    async def _leave_standby(self, waiting: Leadership) -> None:
        """Release the standby lease, and record whether it had been lost."""
        try:
            await self._client.release(waiting.held)
        except Refusal:  # The lease expired, or it was removed with the job's space.
            self._was_always_connected = False

    def _restore_job(self, state: RunState, epoch: int) -> tuple[Job, Framework]:
        """Return the recorded job and the framework with which to subscribe."""
        assert state.begun is not None
        order = state.begun.order
        return order.make_job(), replace(
            self._framework,
            name=order.name,
            roles=(order.role,),
            user=order.user,
            revocable=order.revocable,
            is_region_aware=order.is_region_aware,
            failover_timeout_s=DETACHED_FAILOVER_S,
            framework_id=state.framework_id,
            token=state.begun.token,
            epoch=epoch,
        )

    async def _tear_down(self, state: RunState, epoch: int) -> None:
        """Tear down a finished job's framework, in case the last leader died before doing so."""
        with contextlib.suppress(Denied):
            await Driver(self._restore_job(state, epoch)[1], TeardownScheduler()).run()

    async def _list_standbys(self) -> list[str]:
        """Return the names of the standby replicas."""
        leases = (await self._client.describe()).leases
        names = [each.name for each in leases if each.name.startswith(REPLICA)]
        return [name.removeprefix(REPLICA) for name in names]

    async def _remove_space(self) -> None:
        """Remove the job's space, unless standbys still have to read the exit status."""
        with contextlib.suppress(QuorateError):
            if not await self._list_standbys():
                await self._client.remove_space()


class TeardownScheduler(Scheduler):
    """A scheduler that removes its framework as soon as it has subscribed."""

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        driver.stop()
