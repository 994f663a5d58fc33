"""Change the membership or transfer the leadership, and wait until the change takes effect."""

import asyncio
from collections.abc import Callable

from protocol.errors import NotLeader, Overloaded, QuorateError, TimedOut
from rlog.config import LogConfig
from rlog.raft.conf_change import ChangeRefused, MemberStatus
from rlog.raft.node import Raft
from rlog.raft.syncobj_adapter import Role
from rlog.replicated_log import ReplicatedLog

POLL_S = 0.01  # Interval between checks for completion.
WAITING_MAX = 16  # Concurrent changes.
TIMEOUT_ELECTIONS = 8  # The timeout of a change or transfer, in election timeouts.

Verb = Callable[[Raft, str], int]
Outcome = ChangeRefused | QuorateError | None
VERBS: dict[str, Verb] = {
    "add": Raft.add_learner,
    "promote": Raft.promote,
    "remove": Raft.remove,
    "check removal": Raft.check_removal,
}


class MembershipManager:
    """Run membership changes and leadership transfers on the leader."""

    def __init__(self, config: LogConfig, replicated: ReplicatedLog) -> None:
        self._log = replicated
        self._timeout_s = TIMEOUT_ELECTIONS * config.election_timeout_s
        self._tasks: set[asyncio.Task[None]] = set()

    def view(self) -> tuple[MemberStatus, ...]:
        """Return the replication status of every member, or nothing if this is not the leader."""
        raft = self._log.raft
        return () if raft is None else raft.member_statuses()

    def begin(self, verb: str, name: str, done: Callable[[Outcome], None]) -> None:
        """Start a change. Call `done` with None when it has taken effect, or with the error."""
        if len(self._tasks) >= WAITING_MAX:
            done(Overloaded(f"{WAITING_MAX} membership changes are already pending"))
            return
        task = asyncio.get_running_loop().create_task(self._answer(verb, name, done))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _answer(self, verb: str, name: str, done: Callable[[Outcome], None]) -> None:
        try:
            if verb == "transfer":
                await self.transfer(name)
            else:
                await self.change(verb, name)
        except ChangeRefused as refusal:
            done(refusal if await self._is_leading() else NotLeader(self._log.leader))
        except QuorateError as error:
            done(error)
        else:
            done(None)

    async def change(self, verb: str, name: str) -> None:
        """Propose a membership change and wait until it is committed.

        Raises: ChangeRefused, NotLeader, Overloaded; TimedOut, after which it may still commit.
        """
        raft = self._leading()
        try:
            index, term = VERBS[verb](raft, name), raft.term
        except ChangeRefused as refusal:
            raise self._explained(refusal, name) from None
        if raft.committed >= index:
            if not await self._is_leading():
                raise NotLeader(self._log.leader)
            return  # The change was already committed.
        self._log.kick()
        until_s = asyncio.get_running_loop().time() + self._timeout_s
        while raft.committed < index:
            self._check_term(term)
            self._check_time(
                until_s, f"`{verb} {name}` is not committed yet; see `quorate master list`"
            )
            await asyncio.sleep(POLL_S)
        if raft.storage.term_at(index) not in (None, term):
            raise NotLeader(self._log.leader)  # Another leader overwrote the entry.

    async def transfer(self, name: str) -> None:
        """Transfer the leadership to `name`, pausing appends meanwhile. Raises: as `change`."""
        raft = self._leading()
        raft.check_successor(name)
        if name == raft.name:
            return
        loop, term = asyncio.get_running_loop(), raft.term
        until_s = loop.time() + self._timeout_s
        raft.is_transferring = True
        try:
            while self._log.is_open and raft.role == Role.LEADER and raft.term == term:
                raft.transfer_leadership(name)
                self._check_time(until_s, f"{name} did not take over; it may be overloaded")
                await asyncio.sleep(POLL_S)
        finally:
            raft.is_transferring = False
            self._log.kick()
        while raft.leader != name:
            self._check_time(until_s, f"{name} is not the leader yet; see `quorate master list`")
            await asyncio.sleep(POLL_S)

    def _explained(self, refusal: ChangeRefused, name: str) -> ChangeRefused:
        """Add the connection's error, if any, to a refusal about an unresponsive member."""
        trouble = self._log.connection_error(name)
        if refusal.reason != "SILENT" or not trouble:
            return refusal
        return ChangeRefused(f"{name} does not respond to the leader: {trouble}", refusal.reason)

    async def _is_leading(self) -> bool:
        """Confirm with a read barrier that this member is still the leader."""
        barrier: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._log.read_barrier(barrier.set_result)
        return await barrier

    def _leading(self) -> Raft:
        raft = self._log.raft
        if raft is None or not self._log.is_leader:
            raise NotLeader(self._log.leader)
        return raft

    def _check_term(self, term: int) -> None:
        raft = self._log.raft
        if raft is None or raft.term != term:
            raise NotLeader(self._log.leader)

    def _check_time(self, until_s: float, text: str) -> None:
        if asyncio.get_running_loop().time() > until_s:
            raise TimedOut(f"{text} (waited {self._timeout_s:g} s)")
