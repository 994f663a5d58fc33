"""Replica sets: a number of equal instances, with scaling, rolling updates and rollback."""

import dataclasses
import itertools
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Literal

from msgspec.structs import replace

from schedulers.ends import classify_end
from schedulers.sdk import fallback
from schedulers.sdk.context import Term
from schedulers.sdk.drains import Drains
from schedulers.sdk.feasibility import explain_obstacle, hosts_without
from schedulers.sdk.instance import Instance
from schedulers.sdk.instances import AT_FAULT, Instances, is_failure
from schedulers.sdk.progress import ProgressClocks
from schedulers.sdk.specs import InstanceSpec, Record
from schedulers.sdk.updates import Member, Step, UpdatePolicy, plan_step
from schedulers.sdk.validation import as_stored, check_name, checked_policy, checked_spec

State = Literal["updating", "canary", "paused", "rolling_back", "done", "rolled_back", "failed"]
IN_PROGRESS = ("updating", "rolling_back")
HELD = ("canary", "paused", "failed")  # No instance is replaced because of its version.
COUNT_MAX = 1_000_000
INVERSE_OFFERS_S = 1.0  # The masters repeat their inverse offers this soon after a subscription.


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
    # The number of working old instances at the update's start. 0 once a new one was available.
    fallback_count: int = 0


class ReplicaSets(Mapping[str, ReplicaSet]):
    """All replica sets by name. The instances of a set form the group of the same name."""

    def __init__(self, term: Term, instances: Instances, drains: Drains) -> None:
        self.on_change: Callable[[ReplicaSet | None, ReplicaSet | None], None] = lambda *_: None
        self._term, self._instances, self._drains = term, instances, drains
        self._progress = ProgressClocks()
        self._sets = term.store.table("sdk.replica_sets", ReplicaSet, is_checked=False)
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
        allows_any_role: bool = False,
    ) -> None:
        """Keep `count` instances of `spec` running, and replace instances of other versions.

        A call during an update supersedes that update. Applying the same target again has no
        effect, unless its update failed or is paused. With `allows_any_role`, instances wait for a
        role that the framework lacks, which suits definitions that were stored with other roles.

        Raises: TypeError or ValueError if an argument is not valid, or if the volumes differ from
        the current ones. Nothing is stored then.
        """
        check_name(name, "a replica set")
        if type(count) is not int:
            raise TypeError(f"the count of {name} must be an int, not a {type(count).__name__}")
        if not 0 <= count <= COUNT_MAX:
            raise ValueError(f"the count of {name} is {count}; it must be 0 to {COUNT_MAX}")
        spec = checked_spec(spec, None if allows_any_role else self._term.framework.roles)
        if not spec.restarts:
            raise ValueError(f"the spec of {name} must restart; use instances.declare to run once")
        old, policy = self._sets.get(name), checked_policy(policy)
        current = old.target.spec_id if old and not old.is_removed else ""
        spec = self._instances.with_role(spec, current)
        if old and not old.is_removed and self._spec(old).volumes != spec.volumes:
            raise ValueError(f"the volumes of {name} cannot change; remove it, or use a new name")
        spec_id = self._instances.store_spec(spec)
        target = Revision(spec_id, spec.version or spec_id, count)
        new = ReplicaSet(name, target, policy, "updating", self._term.now())
        if old is not None and not old.is_removed:
            if old.target == target and old.state not in ("paused", "failed"):
                is_resumed = old.state == "canary" and policy.canaries != old.policy.canaries
                new = replace(new, previous=old.previous) if is_resumed else old
            else:
                is_reached = old.state in ("done", "rolled_back")
                previous = old.target if is_reached else old.previous
                # Neither scaling a promoted update nor a return to the last version needs canaries.
                is_promoted = (previous is not None and previous.version == target.version) or (
                    old.is_promoted and old.target.version == target.version
                )
                new = replace(new, previous=previous, is_promoted=is_promoted)
                new = replace(new, fallback_count=self._count_fallback(old, new))
        self._put(replace(new, policy=policy, stops_oldest=bool(stops_oldest)))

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
        sets in `leaving` count as free, as do those that `agents.refresh_yielded()` found.
        """
        hosts = self._term.agents.obtainable
        gone = [each for other in leaving for each in self._instances.in_group(other)]
        if hosts is not None and gone:
            hosts = hosts_without(hosts, [(e, self._instances.spec_of(e.spec_id)) for e in gone])
        running = [each for each in self._instances.in_group(name) if each.goal != "remove"]
        members = [(each, self._instances.spec_of(each.spec_id)) for each in running]
        spec, policy = as_stored(spec, InstanceSpec), checked_policy(policy)
        return "" if hosts is None else explain_obstacle(spec, count, policy, members, hosts)

    def spec_of(self, name: str) -> InstanceSpec:
        """Return the spec of a set's target."""
        return self._spec(self._sets[name])

    def count_volumes(self, name: str) -> int:
        """Return the number of volumes that `remove` would delete."""
        group = self._instances.in_group(name)
        owners = (each for each in group if each.home is not None and each.goal != "remove")
        return sum(len(self._instances.spec_of(each.spec_id).volumes) for each in owners)

    def why_waiting(self, name: str) -> str:
        """Return why a set lacks available instances, or "". New instances are explained first."""
        version = self._sets[name].target.version
        group = sorted(self._instances.in_group(name), key=lambda each: each.version != version)
        return next(filter(None, (self._instances.why_unavailable(e.name) for e in group)), "")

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
        if old.is_removed:
            raise ValueError(f"{name} is being removed; apply it again instead")
        self._roll_back(old, str(message))

    def remove(self, name: str) -> None:
        """Stop all instances, delete their volumes, and then forget the set."""
        old = self._sets[name]
        removed = replace(old, target=replace(old.target, count=0), is_removed=True)
        with self._instances.batch():
            for instance in self._instances.in_group(name):
                self._instances.remove(instance.name)
            self._enter(removed, "updating")

    def spec_ids(self) -> set[str]:
        """Internal: return the specs that the sets refer to."""
        revisions = (rev for each in self._sets.values() for rev in (each.target, each.previous))
        return {revision.spec_id for revision in revisions if revision is not None}

    def _spec(self, replica_set: ReplicaSet) -> InstanceSpec:
        return self._instances.spec_of(replica_set.target.spec_id)

    def _count_fallback(self, old: ReplicaSet, new: ReplicaSet) -> int:
        if new.previous is None or new.previous.version == new.target.version:
            return 0
        if old.target.version == new.target.version:
            return old.fallback_count
        group = self._instances.in_group(new.name)
        working = fallback.count_working(group, new.target.version, new.previous.version)
        return max(working, old.fallback_count)

    def _roll_back(self, replica_set: ReplicaSet, message: str) -> None:
        """`previous` stays set until the rollback ends, for an update that supersedes it."""
        if (previous := replica_set.previous) is None:
            raise ValueError(f"{replica_set.name} has no earlier version to roll back to")
        returned = replace(replica_set, target=previous, message=message, fallback_count=0)
        self._enter(returned, "rolling_back")

    def _enter(self, replica_set: ReplicaSet, state: State) -> None:
        self._put(replace(replica_set, state=state, changed_at=self._term.now()))

    def _put(self, replica_set: ReplicaSet) -> None:
        before = self._sets.get(replica_set.name)
        if replica_set != before:
            self._sets[replica_set.name] = replica_set
            if before is None or before.changed_at != replica_set.changed_at:
                self._progress.forget(replica_set.name)
            self._step_soon(replica_set.name)
            self.on_change(before, replica_set)

    def _step_soon(self, name: str) -> None:
        self._term.timers.soon(("sdk.step", name), partial(self._step, name))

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
        if not is_new or replica_set.state not in ("updating", "canary") or after.last.kill_at:
            return
        if not is_failure(after.last):
            self._progress.forget(replica_set.name)  # The cluster has set the update back.
        elif classify_end(after.last.status) in AT_FAULT:  # A dropped launch is not.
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
            self._roll_back(replica_set, message)
        else:
            self._enter(replace(replica_set, message=message), "failed")

    def _step(self, name: str) -> None:
        replica_set, group = self._sets.get(name), self._instances.in_group(name)
        if replica_set is None:
            return
        if replica_set.is_removed:
            if not group:
                del self._sets[name]
                self._progress.forget(name)
                self.on_change(replica_set, None)
            return
        if group and self._postpone(replica_set, group):
            return
        spec, target, policy = self._spec(replica_set), replica_set.target, replica_set.policy
        running = _stop_order([each for each in group if each.goal == "run"], spec, replica_set)
        running.sort(key=lambda each: not self._drains.is_draining(each))
        members = [self._member_of(each, replica_set) for each in running]
        if replica_set.fallback_count and (
            replica_set.state == "done"
            or any(
                member.is_available and each.version == target.version
                for member, each in zip(members, running, strict=True)
            )
        ):
            self._put(replace(replica_set, fallback_count=0))  # This causes another step.
            return
        kept = self._keep_fallback(replica_set, running)
        if kept is None:
            return
        members = [dataclasses.replace(each, is_kept=each.name in kept) for each in members]
        members.sort(key=lambda each: each.is_kept)
        is_canary = (
            replica_set.state == "updating"
            and 0 < policy.canaries < target.count
            and not replica_set.is_promoted
            and any(each.version != target.version for each in running)
        )
        step = plan_step(
            members,
            target.count,
            policy.canaries if is_canary else target.count,
            policy,
            stopping=sum(map(_is_leaving, group)),
            has_volumes=bool(spec.volumes),
        )
        if kept and not spec.volumes:
            step = fallback.yield_resources(step, running, kept, target.version)
        with self._instances.batch():  # A hook that changes the set must not interrupt the step.
            self._perform(step, replica_set, group, is_canary=is_canary)
            for instance in running:  # A change within one version needs no restart.
                is_stale = instance.version == target.version and instance.spec_id != target.spec_id
                if is_stale and instance.name not in step.stop:
                    self._instances.assign(instance.name, target.spec_id, name)
        if self._sets.get(name) is replica_set and replica_set.state in IN_PROGRESS:
            score = sum(each.is_current and each.is_available for each in members)
            score -= sum(not each.is_current for each in members) + sum(map(_is_leaving, group))
            self._advance(replica_set, step, score, is_canary=is_canary)

    def _keep_fallback(self, replica_set: ReplicaSet, running: list[Instance]) -> set[str] | None:
        """Return the old instances that must stay, or None after adding some that were missing."""
        target, previous = replica_set.target, replica_set.previous
        if not replica_set.fallback_count or previous is None:
            return set()
        has_volumes = bool(self._spec(replica_set).volumes)
        fewest, _ = replica_set.policy.bounds(target.count, has_volumes=has_volumes)
        wanted = min(replica_set.fallback_count, fewest)
        staying = [each for each in running if not self._drains.is_draining(each)]
        kept = fallback.choose(staying, wanted, target.version, previous.version)
        # A held update counts every version as current, and adds old instances anyway.
        if len(kept) == wanted or has_volumes or replica_set.state in HELD:
            return kept
        with self._instances.batch():
            for name in itertools.islice(self._unused_names(replica_set.name), wanted - len(kept)):
                self._instances.assign(name, previous.spec_id, replica_set.name)
        return None

    def _unused_names(self, group: str) -> Iterator[str]:
        numbered = (f"{group}.{number}" for number in itertools.count())
        return (each for each in numbered if each not in self._instances)

    def _postpone(self, replica_set: ReplicaSet, group: list[Instance]) -> bool:
        """Repeat the step later and return True, if a new subscription lacks some of its inputs."""
        reconciliation, name = self._instances.reconciliation, replica_set.name
        key, step = ("sdk.step", name), partial(self._step, name)
        if not reconciliation.is_done:
            reconciliation.defer(key, step)
            return True
        # Until the drains are known again, the replacement of a moving instance looks surplus.
        at = reconciliation.done_at + INVERSE_OFFERS_S
        is_early = replica_set.state not in IN_PROGRESS and self._term.now() < at
        if is_early and sum(each.goal == "run" for each in group) > replica_set.target.count:
            self._term.timers.set(key, at, step)
            return True
        return False

    def _member_of(self, instance: Instance, replica_set: ReplicaSet) -> Member:
        is_target = instance.version == replica_set.target.version
        is_held = replica_set.state in HELD
        is_current = (is_target or is_held) and not self._drains.is_draining(instance)
        is_available = instance.is_available
        if instance.launch and is_available and is_target and is_current:
            ready_at = instance.launch.available_at + replica_set.policy.min_ready_s
            if ready_at > self._term.now():
                is_available = False
                step = partial(self._step_soon, replica_set.name)
                self._term.timers.ensure(("sdk.ready", replica_set.name), ready_at, step)
        return Member(instance.name, is_current, is_available)

    def _perform(
        self, step: Step, replica_set: ReplicaSet, group: list[Instance], *, is_canary: bool
    ) -> None:
        name, spec = replica_set.name, self._spec(replica_set)
        for each in step.stop:
            (self._instances.stop if spec.volumes else self._instances.remove)(each)
        for each in step.replace:
            self._instances.assign(each, replica_set.target.spec_id, name)
        # Stopped instances go first, so that scaling up finds their volumes again.
        stopped = [each.name for each in group if each.goal == "stop"]
        names = itertools.islice(itertools.chain(stopped, self._unused_names(name)), step.start)
        spec_ids = self._specs_to_start(replica_set, is_canary=is_canary)
        for each, spec_id in zip(names, spec_ids, strict=False):
            self._instances.assign(each, spec_id, name)

    def _specs_to_start(self, replica_set: ReplicaSet, *, is_canary: bool) -> Iterator[str]:
        """Yield the spec of each added instance. An update that is held does not spread further."""
        target, previous = replica_set.target, replica_set.previous
        group = self._instances.in_group(replica_set.name)
        # Volumes may hold data that the target has written, and that the old version cannot read.
        if (
            previous is None
            or previous.version == target.version
            or self._spec(replica_set).volumes
        ):
            yield from itertools.repeat(target.spec_id)
        elif is_canary or replica_set.state == "canary":
            canaries = sum(
                each.version == target.version
                and each.goal == "run"
                and not self._drains.is_draining(each)
                for each in group
            )
            yield from itertools.repeat(target.spec_id, replica_set.policy.canaries - canaries)
            yield from itertools.repeat(previous.spec_id)
        else:
            has_old = any(each.version == previous.version for each in group)
            is_held = replica_set.state in HELD and (has_old or replica_set.fallback_count > 0)
            yield from itertools.repeat((previous if is_held else target).spec_id)

    def _advance(self, replica_set: ReplicaSet, step: Step, score: int, *, is_canary: bool) -> None:
        if step.is_settled:
            self._progress.forget(replica_set.name)
        if step.is_settled and replica_set.state == "rolling_back":
            self._enter(replace(replica_set, previous=None), "rolled_back")
        elif step.is_settled:
            self._enter(replica_set, "canary" if is_canary else "done")
        elif replica_set.state == "updating":
            self._check_deadlines(replica_set, score)

    def _check_deadlines(self, replica_set: ReplicaSet, score: int) -> None:
        name, policy, now = replica_set.name, replica_set.policy, self._term.now()
        deadlines = []
        if (limit_s := policy.deadline_s) is not None:
            text = f"did not finish within {limit_s:g} s"
            deadlines.append((replica_set.changed_at + limit_s, text))
        if (limit_s := policy.progress_deadline_s) is not None:
            # No update can make progress while its scheduler is not subscribed.
            since = max(
                self._progress.note(name, score, now), self._instances.reconciliation.done_at
            )
            deadlines.append((since + limit_s, f"made no progress for {limit_s:g} s"))
        if not deadlines:
            return
        at, text = min(deadlines)
        if at > now:
            self._term.timers.set(("sdk.deadline", name), at, partial(self._step_soon, name))
            return
        cause = self.why_waiting(name) or "its instances did not become available"
        self._fail(replica_set, f"the update {text}: {cause}")


def _is_leaving(instance: Instance) -> bool:
    """Return whether a surplus instance still has to end. An unreachable one may never do so."""
    launch = instance.launch
    return instance.goal != "run" and launch is not None and not launch.unreachable_at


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
