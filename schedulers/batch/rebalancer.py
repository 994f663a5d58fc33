"""Make room for waiting jobs: preempt for users with small shares, or else hold an agent."""

from collections.abc import Callable

from protocol.resources import Resources, sum_resources
from schedulers.batch.accounts import Account, Bucket
from schedulers.batch.dispatcher import Dispatcher, Hold
from schedulers.batch.preemption import Planner, Task, User
from schedulers.sdk import Instances, Term
from schedulers.sdk.placement import Host

STARTS_MAX = 256  # jobs for which one round makes room in one role
HOLD_S = 60.0  # longer than the victims take to end, unless their agent has failed


class Rebalancer:
    """Acts once a user's jobs have been kept waiting for `delay_s`. Its state is not stored."""

    def __init__(
        self,
        term: Term,
        instances: Instances,
        dispatcher: Dispatcher,
        preempt: Callable[[str], None] | None,
        delay_s: float,
    ) -> None:
        """`preempt` stops the instance with the given name. None turns preemption off."""
        self._term, self._instances, self._dispatcher = term, instances, dispatcher
        self._preempt, self._delay_s = preempt, delay_s
        self._owed_since: dict[str, dict[str, float]] = {}  # by role and owner
        self._running: dict[str, int] = {}  # by role, in the previous round

    def run_round(self) -> None:
        """Plan with the current list of agents."""
        dispatcher, now = self._dispatcher, self._term.now()
        dispatcher.holds = [
            each for each in dispatcher.holds if each.has_preempted and now < each.expires_at
        ]
        for role in self._term.framework.roles:
            if not (waiting := dispatcher.waiting_accounts(role)):
                self._owed_since.pop(role, None)
            elif not any(each.account.role == role for each in dispatcher.holds):
                self._rebalance(role, waiting)
        dispatcher.on_change()

    def _rebalance(self, role: str, waiting: list[Account]) -> None:
        users, hosts = self._survey(role)
        planner = Planner(users, hosts, self._dispatcher.totals)
        running = sum(len(each.tasks) for each in users.values())
        is_growing = running > self._running.get(role, 0)
        self._running[role] = running
        now, before = self._term.now(), self._owed_since.get(role, {})
        owed = self._owed_since[role] = {}
        due: dict[Account, Bucket] = {}
        may_hold = True  # A hold must not be the reason why a user has to preempt.
        for account in waiting if self._preempt else ():
            for bucket in account.first_buckets(self._dispatcher.is_possible):
                # While the role still gains resources, a job that fits somewhere will get them.
                if is_growing and planner.has_room(bucket.need):
                    break
                if planner.find(account.owner, bucket.need):
                    may_hold &= not planner.has_room(bucket.need)
                    owed[account.owner] = before.get(account.owner, now)
                    if now - owed[account.owner] >= self._delay_s:
                        due[account] = bucket
                    break
        if due:
            self._evict(planner, due)
        elif may_hold:
            self._hold_for_longest_wait(planner, waiting, users, hosts)

    def _survey(self, role: str) -> tuple[dict[str, User], dict[str, Host]]:
        listed = self._term.agents.hosts
        hosts = {each.agent_id: each for each in listed or ()}
        users = {}
        for owner, account in self._dispatcher.accounts[role].items():
            user = users[owner] = User(account.weight)
            # The sort is stable, so the newest task of the lowest priority comes last.
            by_value = sorted(
                account.running.items(), key=lambda p: -p[1].record.definition.priority
            )
            for name, job in by_value:
                launch = self._instances[name].launch
                if launch is None or launch.kill_at or launch.unreachable_at:
                    continue
                user.tasks.append(Task(name, owner, launch.agent_id, job.need.resources))
                user.usage.update(job.need.resources.scalars)
                if listed is None:
                    place = (launch.agent_id, launch.hostname, launch.attributes)
                    hosts[launch.agent_id] = Host(*place, Resources(), Resources())
        return users, hosts

    def _evict(self, planner: Planner, due: dict[Account, Bucket]) -> None:
        assert self._preempt is not None
        left = {account: bucket.count for account, bucket in due.items()}
        expires_at, starts = self._term.now() + HOLD_S, 0
        while left and starts < STARTS_MAX:
            account = min(left, key=lambda each: planner.share(each.owner))
            need = due[account].need
            if eviction := planner.find(account.owner, need):
                for task in eviction.victims:
                    self._preempt(task.name)
                planner.apply(account.owner, need, eviction)
                count = 1
                while count < left[account] and planner.take_spare(
                    account.owner, need, eviction.agent_id
                ):
                    count += 1
                self._dispatcher.holds.append(
                    Hold(eviction.agent_id, account, need, expires_at, has_preempted=True)
                )
                left[account] -= count
                starts += count
            if eviction is None or not left[account]:
                del left[account]

    def _hold_for_longest_wait(
        self,
        planner: Planner,
        waiting: list[Account],
        users: dict[str, User],
        hosts: dict[str, Host],
    ) -> None:
        """Hold one agent, so that smaller jobs cannot keep a large one waiting for ever."""
        now = self._term.now()
        own: dict[str, list[Resources]] = {}
        for user in users.values():
            for task in user.tasks:
                own.setdefault(task.agent_id, []).append(task.resources)
        heads = [(each, each.first_buckets(self._dispatcher.is_possible)[0]) for each in waiting]
        for account, bucket in sorted(heads, key=lambda head: head[1].waits_since):
            need = bucket.need
            if now - bucket.waits_since < self._delay_s or planner.has_room(need):
                continue
            suitable = [
                (_fraction_free(need.resources, host), agent_id)
                for agent_id, host in hosts.items()
                if need.admits(host)
                and sum_resources([host.free, *own.get(agent_id, ())]).contains(need.resources)
            ]
            if suitable:
                hold = Hold(max(suitable)[1], account, need, now + HOLD_S, has_preempted=False)
                self._dispatcher.holds.append(hold)
                return


def _fraction_free(needed: Resources, host: Host) -> float:
    return min(host.free.scalars.get(name, 0) / each for name, each in needed.scalars.items())
