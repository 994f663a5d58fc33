"""The running totals of each role, framework and workload, in bounded tables whose rows expire."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from dataclasses import dataclass, field

from observability.metrics.labels import OTHER
from observability.metrics.tables import Amounts, Labels

NS_PER_S = 1_000_000_000
ROLES_MAX, FRAMEWORKS_MAX, WORKLOADS_MAX = 100, 200, 2000
RETENTION_NS = 15 * 60 * NS_PER_S  # An idle account stays, so that its last value is scraped.
IDLE_MAX = 1000  # Idle accounts per table. Beyond this, the oldest expires early.
WAIT_BUCKETS_S = (0.01, 0.05, 0.25, 1, 2.5, 5, 15, 30, 60, 120, 300, 900, 1800, 3600, 14400, 86400)

# The fields of `WorkloadUsage` in `Account.counts` and in each of `Account.samples`.
COUNTED = (
    *("cpu_ns", "throttled_ns", "periods", "throttled_periods", "oom_kills"),
    *("io_read_bytes", "io_write_bytes", "received_bytes", "sent_bytes"),
)
SUMMED = ("cpus_micro", "working_set_bytes", "memory_bytes", "memory_rss_bytes", "disk_bytes")
MAXIMA = ("task_cpus_micro_max", "task_working_set_bytes_max")


@dataclass(slots=True)
class Durations:
    """A histogram over `WAIT_BUCKETS_S`. Its counts are not cumulative."""

    counts: list[int] = field(default_factory=lambda: [0] * (len(WAIT_BUCKETS_S) + 1))
    sum_ns: int = 0

    def observe(self, duration_ns: int) -> None:
        self.counts[bisect_left(WAIT_BUCKETS_S, duration_ns / NS_PER_S)] += 1
        self.sum_ns += duration_ns


@dataclass(slots=True)
class Integral:
    """The integral of an amount over time, in integers, so that rounding never lowers it."""

    amount: int = 0
    offset: int = 0

    def change(self, amount: int, at_ns: int) -> None:
        """Add an amount from `at_ns` on. Changes may be made in any order."""
        self.amount += amount
        self.offset += amount * at_ns

    def value(self, now_ns: int) -> int:
        return self.amount * now_ns - self.offset


@dataclass(slots=True, eq=False)
class Account:
    """The totals behind one set of label values."""

    labels: Labels
    holders: int = 0  # The live tasks and the rows of usage reports that belong to it.
    counts: list[int] = field(default_factory=lambda: [0] * len(COUNTED))
    samples: dict[int, list[int]] = field(default_factory=dict)  # The latest report rows.
    # Workloads only:
    tasks: int = 0
    requested: dict[str, int] = field(default_factory=dict)
    limits: dict[str, int] = field(default_factory=dict)
    # Roles only:
    allocated: dict[str, Integral] = field(default_factory=dict)
    waits: Durations | None = None
    starts: Durations | None = None


class AccountTable:
    """Gives up to `live_max` label sets an account, and shares one named `other` among the rest."""

    def __init__(self, names: Labels, live_max: int, clock_ns: Callable[[], int]) -> None:
        self.names = names
        self.accounts: dict[Labels, Account] = {}
        self.overflow = (OTHER,) * len(names)
        self._live_max = live_max
        self._clock_ns = clock_ns
        self._idle: dict[Labels, int] = {}  # The time at which each became idle, oldest first.

    @property
    def has_room(self) -> bool:
        """Whether another label set can get an account of its own."""
        other = self.accounts.get(self.overflow)
        shared = other is not None and other.holders > 0
        return len(self.accounts) - len(self._idle) - shared < self._live_max

    def acquire(self, labels: Labels) -> Account:
        """Return the account to use for `labels`. It stays until it is released."""
        account = self.accounts.get(labels)
        if account is None or not account.holders:
            if not self.has_room:
                labels = self.overflow
            account = self.accounts.get(labels) or self.accounts.setdefault(labels, Account(labels))
            self._idle.pop(labels, None)
        account.holders += 1
        return account

    def release(self, account: Account, holders: int = 1) -> None:
        """Undo `acquire` for this number of holders."""
        account.holders -= holders
        if not account.holders:
            self._idle[account.labels] = self._clock_ns()
            self.expire()

    def expire(self) -> None:
        """Remove the accounts that have been idle for too long, or of which there are too many."""
        expired_ns = self._clock_ns() - RETENTION_NS
        while self._idle:
            labels, idle_ns = next(iter(self._idle.items()))
            if idle_ns > expired_ns and len(self._idle) <= IDLE_MAX:
                break
            del self._idle[labels], self.accounts[labels]


class Accounts:
    """A master's three tables."""

    def __init__(self, clock_ns: Callable[[], int]) -> None:
        """`clock_ns` must be monotonic."""
        self.clock_ns = clock_ns
        self.roles = AccountTable(("role",), ROLES_MAX, clock_ns)
        self.frameworks = AccountTable(("framework",), FRAMEWORKS_MAX, clock_ns)
        self.workloads = AccountTable(("framework", "role", "workload"), WORKLOADS_MAX, clock_ns)
        self.tables = (self.roles, self.frameworks, self.workloads)

    def acquire(self, framework: str, role: str, task_name: str | None) -> tuple[Account, ...]:
        """Return the accounts of a role, a framework and, unless `task_name` is None, a workload.

        Tasks without a name form one workload that is named after their framework.
        """
        shared = (self.roles.acquire((role,)), self.frameworks.acquire((framework,)))
        if task_name is None:
            return shared
        return (*shared, self.workloads.acquire((framework, role, task_name or framework)))

    def outgrown(self) -> set[Account]:
        """Return the `other` accounts whose holders could now get accounts of their own."""
        shared = ((table, table.accounts.get(table.overflow)) for table in self.tables)
        return {other for table, other in shared if other and other.holders and table.has_room}

    def release(self, accounts: tuple[Account, ...]) -> None:
        """Undo one `acquire`."""
        for table, account in zip(self.tables, accounts, strict=False):
            table.release(account)


def add_amounts(total: dict[str, int], amounts: Amounts, sign: int) -> None:
    """Add amounts to a total, or subtract them if `sign` is -1."""
    for name, amount in amounts.items():
        total[name] = total.get(name, 0) + sign * amount
