"""Replica sets: a number of equal instances, with scaling, rolling updates and rollback."""

import itertools
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Literal

from msgspec.structs import replace

from schedulers.sdk.context import Term
from schedulers.sdk.drains import Drains
from schedulers.sdk.feasibility import explain_obstacle, hosts_without
from schedulers.sdk.instance import Instance
from schedulers.sdk.instances import Instances, is_failure
from schedulers.sdk.specs import InstanceSpec, Record
from schedulers.sdk.updates import Member, Step, UpdatePolicy, plan_step

State = Literal["updating", "canary", "paused", "rolling_back", "done", "rolled_back", "failed"]
IN_PROGRESS = ("updating", "rolling_back")


class Revision(Record, frozen=True):
    """A spec and a number of instances."""

    spec_id: str  # See `Instances.spec_of`.
    version: str
    count: int


class ReplicaSet(Record, frozen=True):
    """The target of a group of instances, and the state of its latest change.

    - `updating`, `rolling_back`: instances are being started, stopped or replaced.
    - `canary`: the canaries are available, and the update waits for `promote`.
    - `paused`, `failed`: the number of instances is kept, but old versions are not replaced.
    - `done`, `rolled_back`: the target was reached. Failed instances are still restarted.
    """

    name: str
    target: Revision
    policy: UpdatePolicy
    state: State
    changed_at: float  # When the state was entered.
    previous: Revision | None = None  # The last target that was reached.
    failures: int = 0  # Of new instances during this update.
    is_promoted: bool = False
    message: str = ""  # Why the update failed.
    is_removed: bool = False  # It is deleted once its instances are gone.
    stops_oldest: bool = False  # Scaling down stops the oldest instances, not the youngest.


class ReplicaSets(Mapping[str, ReplicaSet]):
    """All replica sets by name. The instances of a set form the group of the same name."""

    def __init__(self, term: Term, instances: Instances, drains: Drains) -> None:
        self.on_change: Callable[[ReplicaSet | None, ReplicaSet | None], None] = lambda *_: None
        self._term, self._instances, self._drains = term, instances, drains
        self._sets = term.store.table("sdk.replica_sets", ReplicaSet)
        instances.listeners.append(self._instance_changed)
        drains.on_change = self._drains_changed
        for name in self._sets:
            self._step_soon(name)

    def __getitem__(self, name: str) -> ReplicaSet:
        return self._sets[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._sets)

    def __len__(self) -> int:
        return len(self._sets)

    def apply(
        self,
        name: str,
        spec: InstanceSpec,
        count: int,
        policy: UpdatePolicy | None = None,
        *,
        stops_oldest: bool = False,
    ) -> None:
        """Keep `count` instances of `spec` running, and replace instances of other versions.

        A call during an update supersedes that update. Applying the same target again has no
        effect, unless its update failed or is paused.

        Raises: ValueError if the count is negative, or if the volumes differ from the current ones.
        """
        if count < 0:
            raise ValueError(f"the count of {name} is {count}; it must not be negative")
        old, policy = self._sets.get(name), policy or UpdatePolicy()
        if old and not old.is_removed and self._spec(old).volumes != spec.volumes:
            raise ValueError(f"the volumes of {name} cannot change; remove it, or use a new name")
        spec_id = self._instances.store_spec(spec)
        target = Revision(spec_id, spec.version or spec_id, count)
        new = ReplicaSet(name, target, policy, "updating", self._term.now())
        if old is not None and not old.is_removed:
            if old.target == target and old.state not in ("paused", "failed"):
                new = replace(old, policy=policy)
            else:
                is_reached = old.state in ("done", "rolled_back")
                new = replace(new, previous=old.target if is_reached else old.previous)
        self._put(replace(new, stops_oldest=stops_oldest))

    def obstacle(
        self,
        name: str,
        spec: InstanceSpec,
        count: int,
        policy: UpdatePolicy | None = None,
        leaving: Iterable[str] = (),
    ) -> str:
        """Return why `apply` with these arguments could not finish, or "" if it seems possible.

        This uses the cached list of agents, so await `agents.refresh()` first. The resources of the
        sets in `leaving` count as free.
        """
        hosts = self._term.agents.hosts
        gone = [each for other in leaving for each in self._instances.in_group(other)]
        if hosts is not None and gone:
            hosts = hosts_without(hosts, [(e, self._instances.spec_of(e.spec_id)) for e in gone])
        running = [each for each in self._instances.in_group(name) if each.goal != "remove"]
        members = [(each, self._instances.spec_of(each.spec_id)) for each in running]
        policy = policy or UpdatePolicy()
        return "" if hosts is None else explain_obstacle(spec, count, policy, members, hosts)

    def spec_of(self, name: str) -> InstanceSpec:
        """Return the spec of a set's target."""
        return self._spec(self._sets[name])

    def promote(self, name: str) -> None:
        """Continue an update past its canaries, or resume a paused one.

        Raises: ValueError if the set is not being updated.
        """
        if self._sets[name].state not in ("updating", "canary", "paused"):
            raise ValueError(f"{name} has no update to promote; it is {self._sets[name].state}")
        self._enter(replace(self._sets[name], is_promoted=True), "updating")

    def pause(self, name: str) -> None:
        """Stop replacing instances, and leave the versions mixed."""
        if self._sets[name].state in (*IN_PROGRESS, "canary"):
            self._enter(self._sets[name], "paused")

    def roll_back(self, name: str, message: str = "") -> None:
        """Return to the last target that was reached. Raises: ValueError if there is none."""
        old = self._sets[name]
        if old.previous is None:
            raise ValueError(f"{name} has no earlier version to roll back to")
        self._enter(
            replace(old, target=old.previous, previous=None, message=message), "rolling_back"
        )

    def remove(self, name: str) -> None:
        """Stop all instances, delete their volumes, and then forget the set."""
        old = self._sets[name]
        self._enter(replace(old, target=replace(old.target, count=0), is_removed=True), "updating")
        for instance in self._instances.in_group(name):
            self._instances.remove(instance.name)

    def spec_ids(self) -> set[str]:
        """Internal: return the specs that the sets refer to."""
        revisions = (rev for each in self._sets.values() for rev in (each.target, each.previous))
        return {revision.spec_id for revision in revisions if revision is not None}

    def _spec(self, replica_set: ReplicaSet) -> InstanceSpec:
        return self._instances.spec_of(replica_set.target.spec_id)

    def _enter(self, replica_set: ReplicaSet, state: State) -> None:
        self._put(replace(replica_set, state=state, changed_at=self._term.now()))

    def _put(self, replica_set: ReplicaSet) -> None:
        before = self._sets.get(replica_set.name)
        if replica_set != before:
            self._sets[replica_set.name] = replica_set
            self._step_soon(replica_set.name)
            self.on_change(before, replica_set)

    def _step_soon(self, name: str) -> None:
        self._term.timers.soon(("step", name), partial(self._step, name))

    def _drains_changed(self, task_ids: Iterable[str]) -> None:
        for instance in filter(None, map(self._instances.of_task, task_ids)):
            self._step_soon(instance.group)

    def _instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        changed = after or before
        replica_set = self._sets.get(changed.group) if changed else None
        if replica_set is None:
            return
        self._step_soon(replica_set.name)
        if before is None or after is None or after.last is None or after.last is before.last:
            return
        previous, target = replica_set.previous, replica_set.target
        is_new = after.version == target.version and (
            previous is None or previous.version != target.version
        )
        if is_new and replica_set.state in ("updating", "canary") and is_failure(after.last):
            replica_set = replace(replica_set, failures=replica_set.failures + 1)
            limit, status = replica_set.policy.max_failures, after.last.status
            if limit is None or replica_set.failures <= limit:
                self._put(replica_set)
            elif status is not None:
                cause = status.message or status.state.name
                self._fail(
                    replica_set, f"{replica_set.failures} launches failed; the last: {cause}"
                )

    def _fail(self, replica_set: ReplicaSet, message: str) -> None:
        if replica_set.policy.rollback and replica_set.previous is not None:
            self._put(replica_set)
            self.roll_back(replica_set.name, message)
        else:
            self._enter(replace(replica_set, message=message), "failed")

    def _step(self, name: str) -> None:
        replica_set, group = self._sets.get(name), self._instances.in_group(name)
        if replica_set is None:
            return
        if replica_set.is_removed:
            if not group:
                del self._sets[name]
                self.on_change(replica_set, None)
            return
        spec, target, policy = self._spec(replica_set), replica_set.target, replica_set.policy
        running = _stop_order([each for each in group if each.goal == "run"], spec, replica_set)
        members = [self._member_of(each, replica_set) for each in running]
        is_canary = (
            replica_set.state in ("updating", "canary")
            and 0 < policy.canaries < target.count
            and not replica_set.is_promoted
            and any(each.version != target.version for each in running)
        )
        step = plan_step(
            members,
            target.count,
            policy.canaries if is_canary else target.count,
            policy,
            stopping=sum(each.goal != "run" and each.launch is not None for each in group),
            has_volumes=bool(spec.volumes),
        )
        self._perform(step, name, spec, group)
        for instance in running:  # A change within one version needs no restart.
            is_stale = instance.version == target.version and instance.spec_id != target.spec_id
            if is_stale and instance.name not in step.stop:
                self._instances.declare(instance.name, spec, name)
        if self._sets.get(name) is replica_set and replica_set.state in IN_PROGRESS:
            self._advance(replica_set, step, is_canary=is_canary)

    def _member_of(self, instance: Instance, replica_set: ReplicaSet) -> Member:
        is_target = instance.version == replica_set.target.version
        is_frozen = replica_set.state in ("paused", "failed")
        is_current = (is_target or is_frozen) and not self._drains.is_draining(instance)
        is_available = instance.is_available
        if instance.launch and is_available and is_target and replica_set.state in IN_PROGRESS:
            ready_at = instance.launch.available_at + replica_set.policy.min_ready_s
            if ready_at > self._term.now():
                is_available = False
                step = partial(self._step_soon, replica_set.name)
                self._term.timers.ensure(("ready", replica_set.name), ready_at, step)
        return Member(instance.name, is_current, is_available)

    def _perform(self, step: Step, name: str, spec: InstanceSpec, group: list[Instance]) -> None:
        for each in step.stop:
            (self._instances.stop if spec.volumes else self._instances.remove)(each)
        for each in step.replace:
            self._instances.declare(each, spec, name)
        # Stopped instances go first, so that scaling up finds their volumes again.
        stopped = [each.name for each in group if each.goal == "stop"]
        numbered = (f"{name}.{number}" for number in itertools.count())
        unused = (each for each in numbered if each not in self._instances)
        for each in itertools.islice(itertools.chain(stopped, unused), step.start):
            self._instances.declare(each, spec, name)

    def _advance(self, replica_set: ReplicaSet, step: Step, *, is_canary: bool) -> None:
        name, deadline_s = replica_set.name, replica_set.policy.deadline_s
        if step.is_settled:
            done: State = "done" if replica_set.state == "updating" else "rolled_back"
            self._enter(replica_set, "canary" if is_canary else done)
        elif replica_set.state == "updating" and deadline_s is not None:
            if (at := replica_set.changed_at + deadline_s) > self._term.now():
                self._term.timers.set(("deadline", name), at, partial(self._step_soon, name))
                return
            reasons = (self._instances.why_pending(e.name) for e in self._instances.in_group(name))
            cause = next(filter(None, reasons), "its instances did not become available")
            self._fail(replica_set, f"the update did not finish within {deadline_s:g} s: {cause}")


def _stop_order(
    instances: list[Instance], spec: InstanceSpec, replica_set: ReplicaSet
) -> list[Instance]:
    """Order instances for stopping: unplaced ones first, then by spread, then by age."""
    # The group is in the order of creation, which breaks ties between equal timestamps.
    by_age = sorted(instances, key=lambda instance: instance.created_at)
    by_age = by_age[::-1] if replica_set.stops_oldest else by_age
    spread = next((rule.attribute for rule in spec.rules if rule.kind == "spread"), "")
    seen: Counter[str | None] = Counter()
    ranks = {}
    for instance in by_age:
        value = instance.launch.value_of(spread) if instance.launch and spread else None
        seen[value] += 1
        ranks[instance.name] = (instance.launch is None, seen[value])
    return sorted(instances, key=lambda instance: ranks[instance.name], reverse=True)
