"""Charges each live task to its role's and workload's accounts, following the leader's decisions.

A scrape therefore never iterates over tasks, and short tasks count for exactly their lifetime.
"""

from collections.abc import Sequence
from typing import NamedTuple

from master.core.events import Event, ResizeSettled, TaskLaunched, TaskUpdated
from master.core.records import Task
from master.core.state import State
from master.core.tasks.waits import find_waits
from observability.metrics.accounts import Account, Accounts, Durations, Integral, add_amounts
from observability.metrics.pacer import Pacer
from protocol.messages.values import TaskDescription, TaskState
from protocol.model.ids import FrameworkId, task_key
from protocol.model.task import TERMINAL
from protocol.resources import Resources

TASKS_PER_BATCH = 16
LIMITED = ("cpus", "mem")
UNCHARGED = frozenset((*TERMINAL, TaskState.UNREACHABLE))
NOT_RUNNING_YET = (TaskState.STAGING, TaskState.STARTING)


class Charge(NamedTuple):
    """One task's contribution to the accounts of its role, framework and workload."""

    accounts: tuple[Account, ...]
    resources: Resources
    description: TaskDescription


class TaskAccounts:
    """The charges of one leadership. Tasks on unreachable agents are not charged."""

    def __init__(self, accounts: Accounts, state: State) -> None:
        self._accounts = accounts
        self.state = state
        self._began_ns = accounts.clock_ns()
        self._charges: dict[int, Charge] = {}  # By launch.
        # The tasks that predate this leadership and are not charged yet.
        self._inherited = dict(state.tasks)

    async def charge_inherited(self, pacer: Pacer) -> None:
        """Charge the tasks of earlier leaders from the start of this leadership."""
        while self._inherited:
            for _ in range(min(TASKS_PER_BATCH, len(self._inherited))):
                self._inherit(self._inherited.popitem()[1])
            await pacer.pause()

    async def leave_overflow(self, pacer: Pacer) -> None:
        """Move tasks from `other` to accounts of their own, if a table has room again."""
        shared = {each for each in self._accounts.outgrown() if each.holders > len(each.samples)}
        tasks = list(self.state.tasks.values()) if shared else ()
        async for batch in pacer.batches(tasks, 8 * TASKS_PER_BATCH):
            for task in batch:
                charge = self._charges.get(task.launch)
                if charge is not None and not shared.isdisjoint(charge.accounts):
                    self._recharge(task, charge.resources)

    def observe(self, events: Sequence[Event]) -> None:
        """Update the accounts for a decision's events, which have not been applied yet."""
        state, now_ns = self.state, self._accounts.clock_ns()
        waits = None
        for event in events:
            if isinstance(event, TaskLaunched):
                waits = find_waits(state, events, state.now_ns) if waits is None else waits
                role = self._charge(event, event.description.resources, now_ns)
                if event.launch in waits:
                    role.waits = role.waits or Durations()
                    role.waits.observe(waits[event.launch][0])
            elif isinstance(event, TaskUpdated):
                task = self._find(event.status.framework_id, event.status.task_id)
                self._update(task, event.status.state, now_ns)
            elif isinstance(event, ResizeSettled) and event.is_done:
                task = self._find(event.framework_id, event.task_id)
                if task.resize is not None and task.launch in self._charges:
                    self._recharge(task, task.resize.resources)

    def close(self) -> None:
        """End all charges, because the next leader counts from now on."""
        self._inherited.clear()
        self._charges.clear()
        now_ns = self._accounts.clock_ns()
        for table in self._accounts.tables:
            for account in list(table.accounts.values()):
                for integral in account.allocated.values():
                    integral.change(-integral.amount, now_ns)
                account.tasks, account.requested, account.limits = 0, {}, {}
                if charges := account.holders - len(account.samples):
                    table.release(account, charges)

    def _find(self, framework_id: str, task_id: str) -> Task:
        key = task_key(framework_id, task_id)
        if inherited := self._inherited.pop(key, None):
            self._inherit(inherited)
        return self.state.tasks[key]

    def _inherit(self, task: Task) -> None:
        if task.status.state not in UNCHARGED:
            self._charge(task, task.resources, self._began_ns)

    def _update(self, task: Task, new: TaskState, now_ns: int) -> None:
        if new in UNCHARGED:
            self._discharge(task.launch, now_ns)
            return
        if task.launch not in self._charges:
            self._charge(task, task.resources, now_ns)
        if new is TaskState.RUNNING and task.status.state in NOT_RUNNING_YET:
            role = self._charges[task.launch].accounts[0]
            role.starts = role.starts or Durations()
            role.starts.observe(max(0, self.state.now_ns - task.launched_ns))

    def _recharge(self, task: Task, resources: Resources) -> None:
        now_ns = self._accounts.clock_ns()
        self._discharge(task.launch, now_ns)
        self._charge(task, resources, now_ns)

    def _charge(self, task: Task | TaskLaunched, resources: Resources, at_ns: int) -> Account:
        """Charge a task from `at_ns` on, and return its role's account."""
        framework = self.state.frameworks[FrameworkId(task.framework_id)]
        accounts = self._accounts.acquire(framework.name, task.role, task.description.name)
        charge = self._charges[task.launch] = Charge(accounts, resources, task.description)
        _book(charge, 1, at_ns)
        return accounts[0]

    def _discharge(self, launch: int, at_ns: int) -> None:
        if charge := self._charges.pop(launch, None):
            _book(charge, -1, at_ns)
            self._accounts.release(charge.accounts)


def _book(charge: Charge, sign: int, at_ns: int) -> None:
    role, _, workload = charge.accounts
    amounts, limits = charge.resources.scalars, charge.description.limits.scalars
    workload.tasks += sign
    add_amounts(workload.requested, amounts, sign)
    for name in LIMITED:
        limit = max(limits.get(name, 0), amounts.get(name, 0))
        workload.limits[name] = workload.limits.get(name, 0) + sign * limit
    for name, amount in () if charge.description.is_revocable else amounts.items():
        integral = role.allocated.get(name) or role.allocated.setdefault(name, Integral())
        integral.change(sign * amount, at_ns)
