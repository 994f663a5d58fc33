"""Give each offer to the user with the smallest share whose next job fits it."""

import math
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from protocol.constraints import is_admitted
from protocol.messages.framework import Offer
from protocol.messages.values import Constraint
from protocol.resources import Resources
from schedulers.batch.accounts import Account, Bucket, dominant_share
from schedulers.batch.job import Job
from schedulers.sdk import Term
from schedulers.sdk.backlog import Backlog
from schedulers.sdk.placement import Host, Need

REQUESTED_MAX = 1000  # tasks for one user and size; the request is renewed after each launch
POSSIBLE_CACHED_MAX = 100_000
# A user whose share is below this fraction of the holder's may use an agent that is held.
OVERTAKING_SHARE = 0.9


@dataclass(frozen=True, slots=True, eq=False)
class Hold:
    """Keeps an agent's free resources for one user's job until there are enough of them."""

    agent_id: str
    account: Account
    need: Need
    expires_at: float
    has_preempted: bool  # If it has, no other user may take the resources.


class Dispatcher(Backlog):
    """The accounts of all users. `start` declares the instance of a job's next element."""

    def __init__(self, term: Term, start: Callable[[Job], str]) -> None:
        super().__init__()
        self.accounts: dict[str, dict[str, Account]] = {}  # by role and owner
        self.holds: list[Hold] = []
        self._term, self._start = term, start
        self._hosts: list[Host] = []
        self._hosts_by_size: list[tuple[Resources, list[Host]]] = []
        self._totals: Counter[str] = Counter()
        self._possible: dict[Need, bool] = {}

    @property
    def totals(self) -> Counter[str]:
        """The cluster's resources. If the agents are not known, those that the jobs use."""
        if self._totals:
            return self._totals
        used = (each.usage for role in self.accounts.values() for each in role.values())
        return sum(used, Counter())

    def update_hosts(self) -> None:
        """Read the SDK's latest list of agents, and reconsider all jobs if it has changed."""
        hosts = [replace(each, free=each.total) for each in self._term.agents.hosts or ()]
        if hosts == self._hosts:
            return
        self._hosts, self._totals = hosts, Counter()
        by_size: dict[frozenset[tuple[str, int]], list[Host]] = {}
        for host in hosts:
            self._totals.update(host.total.scalars)
            by_size.setdefault(frozenset(host.total.scalars.items()), []).append(host)
        self._hosts_by_size = [(each[0].total, each) for each in by_size.values()]
        self._possible.clear()
        for accounts in self.accounts.values():
            for account in accounts.values():
                account.reorder()
        self.on_change()

    def is_possible(self, need: Need) -> bool:
        """Return whether some agent could run the job if it were empty."""
        if (known := self._possible.get(need)) is None:
            if len(self._possible) >= POSSIBLE_CACHED_MAX:
                self._possible.clear()
            known = self._possible[need] = not self._hosts or any(
                total.contains(need.resources) and any(map(need.admits, hosts))
                for total, hosts in self._hosts_by_size
            )
        return known

    def waiting_accounts(self, role: str) -> list[Account]:
        """Return the accounts with a job that could start. The smallest share comes first."""
        totals = self.totals
        ranked = [
            (account.share(totals), first[0].head[1], account)
            for account in self.accounts.get(role, {}).values()
            if (first := account.first_buckets(self.is_possible))
        ]
        return [account for _, _, account in sorted(ranked)]

    def needs(self) -> Iterator[tuple[str, Need, int]]:
        """Yield the needs in the order in which the masters should serve them."""
        now, totals = self._term.now(), self.totals
        self.holds = [
            each
            for each in self.holds
            if each.need in each.account.buckets and now < each.expires_at
        ]
        held: dict[tuple[str, Need], list[str]] = {}
        for hold in self.holds:
            held.setdefault((hold.account.role, hold.need), []).append(hold.agent_id)
        for (role, need), agents in held.items():
            yield role, _on_agents(need, agents, is_negated=False), len(agents)
        for role in self._term.framework.roles:
            accounts = self.waiting_accounts(role)
            for account in accounts:
                closed = [each.agent_id for each in self.holds if self._blocks(each, account)]
                for bucket in account.first_buckets(self.is_possible):
                    # An equal part for each user, so that the offers have every user's shape.
                    size = dominant_share(bucket.need.resources.scalars, totals) * len(accounts)
                    part = math.ceil(1 / size) if size and self._totals else REQUESTED_MAX
                    need = _on_agents(bucket.need, closed, is_negated=True)
                    yield role, need, min(bucket.count, part, REQUESTED_MAX)

    def take(self, offer: Offer, free: Resources) -> str | None:
        """Start the next job that fits the offer, and return its instance's name."""
        if "cpus" not in free.scalars:
            return None
        holds = [each for each in self.holds if each.agent_id == offer.agent_id]
        for hold in holds:
            bucket = hold.account.buckets.get(hold.need)
            if bucket and hold.account.role == offer.role and _fits(bucket, offer, free):
                self.holds.remove(hold)
                return self._launch(hold.account, bucket)
        for account in self.waiting_accounts(offer.role):
            if not any(self._blocks(each, account) for each in holds):
                for bucket in account.first_buckets(self.is_possible):
                    if _fits(bucket, offer, free):
                        return self._launch(account, bucket)
        return None

    def _launch(self, account: Account, bucket: Bucket) -> str:
        bucket.waits_since = self._term.now()
        self.holds = [
            each
            for each in self.holds
            if each.has_preempted or each.account is not account or each.need != bucket.need
        ]
        return self._start(bucket.head[2])

    def _blocks(self, hold: Hold, account: Account) -> bool:
        if hold.has_preempted:
            return True
        if hold.account.role != account.role:
            return False  # The masters divide the cluster between roles.
        totals = self.totals
        return account.share(totals) >= OVERTAKING_SHARE * hold.account.share(totals)


def _fits(bucket: Bucket, offer: Offer, free: Resources) -> bool:
    need = bucket.need
    return free.contains(need.resources) and is_admitted(need.constraints, offer.agent_id, offer)


def _on_agents(need: Need, agents: list[str], *, is_negated: bool) -> Need:
    if not agents:
        return need
    added = Constraint("agent", tuple(sorted(set(agents))), is_negated=is_negated)
    return replace(need, constraints=(*need.constraints, added))
