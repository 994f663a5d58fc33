"""The declared instances of a scheduler, and their life cycle: launch, failure, back-off, stop."""

import contextlib
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Literal, Protocol

from msgspec.structs import replace

from protocol.messages.values import TaskReason, TaskState, TaskStatus, Verdict
from protocol.model.task import is_ended
from protocol.support.text import count_of
from schedulers.ends import TaskEnd, classify_end, describe_end
from schedulers.sdk.context import Term
from schedulers.sdk.instance import Home, Instance, Launch
from schedulers.sdk.reconciliation import Reconciliation
from schedulers.sdk.specs import InstanceSpec
from schedulers.sdk.validation import check_name, checked_spec

# After these ends the next launch would probably end likewise. An instance that restarts is not
# meant to finish, so a success is one of them.
AT_FAULT = frozenset({TaskEnd.FAILED, TaskEnd.INVALID, TaskEnd.SUCCEEDED})


class InstanceListener(Protocol):
    """Receives every change of an instance, before the change is durable."""

    def __call__(self, before: Instance | None, after: Instance | None) -> None: ...


class Instances(Mapping[str, Instance]):
    """All instances by name. Declare the ones that should exist, and the SDK runs them.

    The methods change the stored state and return at once. Tasks are launched and killed only after
    the change is durable.
    """

    def __init__(self, term: Term) -> None:
        self._term = term
        self._implicit_role = term.implicit_role
        self._instances = term.store.table(
            "sdk.instances",
            Instance,
            is_checked=False,
            role_of=lambda name, instance: self.role_of(instance.spec_id),
        )
        self._specs = term.store.table(
            "sdk.specs", InstanceSpec, is_checked=False, role_of=lambda key, _: self.role_of(key)
        )
        self._groups: dict[str, dict[str, None]] = {}
        self._by_task: dict[str, str] = {}
        self._changes: deque[tuple[Instance | None, Instance | None]] = deque()
        self._is_batching = False
        self.reconciliation = Reconciliation(term)
        self.listeners: list[InstanceListener] = []
        self.explain: Callable[[Instance], str] = lambda instance: ""
        for instance in self._instances.values():
            self._index(None, instance)

    def __getitem__(self, name: str) -> Instance:
        return self._instances[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._instances)

    def __len__(self) -> int:
        return len(self._instances)

    def in_group(self, group: str) -> list[Instance]:
        """Return the instances of a group."""
        return [self._instances[name] for name in self._groups.get(group, ())]

    def of_task(self, task_id: str) -> Instance | None:
        """Return the instance whose current launch has this task."""
        return self._instances[self._by_task[task_id]] if task_id in self._by_task else None

    def spec_of(self, spec_id: str) -> InstanceSpec:
        """Return the spec that an instance or a replica set refers to."""
        return self._specs[spec_id]

    def role_of(self, spec_id: str) -> str:
        """Return the role in which the instances of a spec run."""
        return self._specs[spec_id].role or self._implicit_role

    def why_pending(self, name: str) -> str:
        """Return why an instance is not launched yet, or "" if it is not waiting."""
        instance = self._instances[name]
        if instance.launch or instance.goal != "run" or instance.is_finished:
            return ""
        if (left_s := instance.not_before - self._term.now()) > 0:
            status = instance.last.status if instance.last else None
            cause = f": {status.message or status.state.name}" if status else ""
            failures = count_of(instance.failures, "failure")
            return f"backing off for {left_s:.0f} s after {failures}{cause}"
        return self.explain(instance)

    def why_unavailable(self, name: str) -> str:
        """Return why an instance that should run is not available, or "" if no cause is known."""
        instance = self._instances[name]
        launch, last = instance.launch, instance.last
        if launch is None:
            return self.why_pending(name)
        if instance.is_available or instance.is_stopping:
            return ""
        if launch.unreachable_at:
            return f"its agent {launch.hostname} is unreachable"
        for status in launch.statuses.values():
            if status.message and status.reason in (TaskReason.CHECKED, TaskReason.UNHEALTHY):
                return status.message
        if last is not None and is_failure(last):
            return f"its previous task failed: {describe_end(last.status)}"
        return ""

    def declare(self, name: str, spec: InstanceSpec, group: str = "") -> None:
        """Make the instance `name` run this spec. A different version restarts it in place.

        Declaring the same spec again changes nothing. An instance that is being removed starts
        afresh, with new volumes.

        Raises: TypeError or ValueError if an argument is not valid, or if the volumes differ from
        those that the instance has. Nothing is stored then.
        """
        self.declare_all((name,), spec, group)

    def declare_all(
        self,
        names: Sequence[str],
        spec: InstanceSpec,
        group: str = "",
        *,
        allows_any_role: bool = False,
    ) -> None:
        """Declare several instances, and check and encode their spec only once.

        With `allows_any_role`, they wait for a role that the framework lacks, which suits
        definitions that were stored with other roles. Raises: as `declare`.
        """
        if group != "":
            check_name(group, "a group")
        spec = checked_spec(spec, None if allows_any_role else self._term.framework.roles)
        current_ids = {}
        for name in names:
            check_name(name, "an instance")
            old = self._instances.get(name)
            current_ids[name] = old.spec_id if old and old.goal != "remove" else ""
            has_volumes = old is not None and old.home is not None and old.goal != "remove"
            if has_volumes and self._specs[current_ids[name]].volumes != spec.volumes:
                raise ValueError(
                    f"the volumes of {name} cannot change; remove it, or use a new name"
                )
        new_ids = {
            each: self.store_spec(self.with_role(spec, each))
            for each in dict.fromkeys(current_ids.values())
        }
        for name, current_id in current_ids.items():
            self.assign(name, new_ids[current_id], group)

    def restart(self, name: str) -> None:
        """Stop the current launch. The instance then launches again, if its spec restarts."""
        instance = self._instances[name]
        self._put(replace(instance, launch=self._stopping(instance), not_before=0))

    def stop(self, name: str) -> None:
        """Stop the instance, but keep it and its volumes until it is declared again or removed."""
        self._set_goal(name, "stop")

    def remove(self, name: str) -> None:
        """Stop the instance, then forget it and delete its volumes. Unknown names are ignored."""
        if name in self._instances:
            self._set_goal(name, "remove")

    def reset_backoff(self, name: str) -> None:
        """Let the instance launch at once."""
        self._put(replace(self._instances[name], failures=0, not_before=0))

    # The rest of the SDK calls the following methods. A scheduler does not.

    def with_role(self, spec: InstanceSpec, current_spec_id: str) -> InstanceSpec:
        """Internal: give a spec without a role that of its workload, or the first role if new.

        The implicit role stays empty, because the spec's digest must not change.
        """
        if spec.role:
            return spec
        role = self.role_of(current_spec_id) if current_spec_id else self._term.framework.roles[0]
        return spec if role == self._implicit_role else replace(spec, role=role)

    def assign(self, name: str, spec_id: str, group: str) -> None:
        """Internal: declare an instance with a stored spec."""
        spec, old = self._specs[spec_id], self._instances.get(name)
        version = spec.version or spec_id
        if old is None:
            self._put(Instance(name, group, spec_id, version, self._term.now()))
            return
        new = replace(old, group=group, spec_id=spec_id, version=version, goal="run")
        if version != old.version or old.goal == "remove":
            launch = (stopping := self._stopping(old)) and replace(stopping, is_superseded=True)
            home = None if old.goal == "remove" else old.home
            new = replace(new, launch=launch, last=None, is_finished=False, home=home)
            new = replace(new, failures=0, not_before=0)
        elif spec.restarts:
            new = replace(new, is_finished=False)
        if new != old:
            self._put(new)

    @contextlib.contextmanager
    def batch(self) -> Iterator[None]:
        """Internal: tell the listeners about the block's changes only at its end.

        A change that a listener makes waits in the same queue, so every listener sees all changes
        in their order.
        """
        if self._is_batching:
            yield
            return
        self._is_batching = True
        try:
            yield
            while self._changes:
                self._notify(*self._changes.popleft())
        finally:
            self._is_batching = False

    def store_spec(self, spec: InstanceSpec) -> str:
        """Internal: store a spec once for all of its instances, and return its id."""
        spec_id = spec.digest()
        if spec_id not in self._specs:
            self._specs[spec_id] = spec
        return spec_id

    def drop_unused_specs(self, kept: set[str]) -> None:
        """Internal: delete the specs that neither an instance nor `kept` refers to."""
        used = kept | {instance.spec_id for instance in self._instances.values()}
        for spec_id in [each for each in self._specs if each not in used]:
            del self._specs[spec_id]

    def stop_delay_s(self, instance: Instance) -> float:
        """Internal: return the delay before the kill. An unavailable launch has no clients."""
        is_published = instance.launch is not None and instance.launch.available_at > 0
        return self._specs[instance.spec_id].stop_delay_s if is_published else 0

    def begin_launch(self, name: str, launch: Launch, home: Home | None) -> None:
        """Internal: record a launch before it is sent."""
        self._put(replace(self._instances[name], launch=launch, home=home))

    def undo_launch(self, name: str) -> None:
        """Internal: forget a launch that the masters certainly did not make."""
        instance = self._instances[name]
        assert instance.launch is not None
        # The first launch creates the volumes, and their reservation is named after its task.
        is_first = instance.home and instance.home.reservation == instance.launch.task_ids[0]
        self._put(replace(instance, launch=None, home=None if is_first else instance.home))

    def reject_launch(self, name: str, message: str) -> None:
        """Internal: count a launch that the masters refused as invalid as a failure."""
        launch = self._instances[name].launch
        assert launch is not None
        state, reason = TaskState.ERROR, TaskReason.INVALID_TASK
        statuses = {
            each: TaskStatus(task_id=each, state=state, reason=reason, message=message)
            for each in launch.task_ids
        }
        with self.batch():
            self.undo_launch(name)
            self._end(self._instances[name], replace(launch, statuses=statuses))

    def update(self, instance: Instance, status: TaskStatus) -> None:
        """Internal: apply the status of one of the instance's tasks."""
        launch, now = instance.launch, self._term.now()
        assert launch is not None
        known = launch.statuses.get(status.task_id)
        if known is not None and (is_ended(known.state) or _is_repeated(status, known)):
            return
        if status.state == TaskState.UNKNOWN:
            # The masters keep a terminal status until it is acknowledged, which is after it is
            # stored. A task that they do not know and never reported was therefore never launched.
            if not launch.statuses:
                self.undo_launch(instance.name)
                return
            text = "the masters no longer know the task"
            status = TaskStatus(task_id=status.task_id, state=TaskState.GONE, message=text)
        launch = replace(launch, statuses=launch.statuses | {status.task_id: status})
        if launch.has_ended:
            self._end(instance, launch)
            return
        states = {each.state for each in launch.statuses.values()}
        is_available = _is_available(launch, self._specs[instance.spec_id])
        launch = replace(
            launch,
            started_at=launch.started_at or (now if TaskState.RUNNING in states else 0),
            available_at=(launch.available_at or now) if is_available else 0,
            unreachable_at=(launch.unreachable_at or now) if TaskState.UNREACHABLE in states else 0,
        )
        if launch != instance.launch:
            self._put(replace(instance, launch=launch))

    def _set_goal(self, name: str, goal: Literal["stop", "remove"]) -> None:
        instance = self._instances[name]
        if instance.goal != goal:
            self._put(replace(instance, goal=goal, launch=self._stopping(instance)))

    def _stopping(self, instance: Instance) -> Launch | None:
        launch = instance.launch
        if launch is None or launch.kill_at:
            return launch
        return replace(launch, kill_at=self._term.now() + self.stop_delay_s(instance))

    def _end(self, instance: Instance, launch: Launch) -> None:
        spec, now = self._specs[instance.spec_id], self._term.now()
        ended = replace(instance, launch=None, last=replace(launch, available_at=0))
        if not spec.restarts and not launch.is_superseded:
            ended = replace(ended, is_finished=True)
        elif is_failure(launch):
            was_stable = 0 < launch.started_at < now - spec.backoff.max_s
            failures = 1 if was_stable else instance.failures + 1
            not_before = now + spec.backoff.delay_s(failures)
            ended = replace(ended, failures=failures, not_before=not_before)
        self._put(ended)

    def _abandon(self, name: str) -> None:
        """End an unreachable launch. If its tasks return, they are killed as strays."""
        instance = self._instances.get(name)
        if instance is None or instance.launch is None or not instance.launch.unreachable_at:
            return
        key, again = ("sdk.unreachable", name), partial(self._abandon, name)
        if (at := self._abandon_at(instance)) is None:
            return
        if at > self._term.now():
            self._term.timers.set(key, at, again)
        elif not self.reconciliation.is_done:
            self.reconciliation.defer(key, again)
        else:
            self._end(instance, instance.launch)

    def _put(self, instance: Instance) -> None:
        before = self._instances.get(instance.name)
        self._instances[instance.name] = instance
        self._index(before, instance)
        with self.batch():
            self._changes.append((before, instance))

    def _notify(self, before: Instance | None, after: Instance | None) -> None:
        for listener in self.listeners:
            listener(before, after)
        if after is None or after.goal != "remove" or after.launch is not None:
            return
        if self._instances.get(after.name) is after:
            del self._instances[after.name]
            self._index(after, None)
            self._changes.append((after, None))

    def _index(self, before: Instance | None, after: Instance | None) -> None:
        if before is not None:
            self._term.timers.cancel(("sdk.unreachable", before.name))
            for task_id in before.launch.task_ids if before.launch else ():
                del self._by_task[task_id]
            if after is None or after.group != before.group:
                del self._groups[before.group][before.name]
                if not self._groups[before.group]:
                    del self._groups[before.group]
        if after is None:
            return
        self._groups.setdefault(after.group, {})[after.name] = None
        if after.launch is not None:
            self._by_task.update(dict.fromkeys(after.launch.task_ids, after.name))
            if after.launch.unreachable_at and (at := self._abandon_at(after)) is not None:
                key = ("sdk.unreachable", after.name)
                self._term.timers.set(key, at, partial(self._abandon, after.name))

    def _abandon_at(self, instance: Instance) -> float | None:
        assert instance.launch is not None
        wait_s = self._specs[instance.spec_id].unreachable_s
        if instance.goal == "remove" or (instance.is_stopping and instance.home is None):
            return 0
        if wait_s is None or instance.home is not None:
            return None
        return instance.launch.unreachable_at + wait_s


def is_failure(launch: Launch) -> bool:
    """Return whether an ended launch was at fault, and not stopped or lost by the cluster."""
    status = launch.status
    if launch.kill_at or status is None:
        return False
    # An agent that drops a launch, for example because it is full, would drop the next one too.
    return classify_end(status) in AT_FAULT or status.reason == TaskReason.LAUNCH_FAILED


def _is_repeated(status: TaskStatus, known: TaskStatus) -> bool:
    """A takeover reports every task again, and storing those statuses would delay it."""
    return (status.state, status.health, status.readiness) == (
        known.state,
        known.health,
        known.readiness,
    ) and (status.message == known.message or not status.sequence)


def _is_available(launch: Launch, spec: InstanceSpec) -> bool:
    is_running = False
    for task_id, task in zip(launch.task_ids, spec.tasks, strict=False):
        status = launch.statuses.get(task_id)
        if status is not None and status.state == TaskState.FINISHED:
            continue
        if status is None or status.state != TaskState.RUNNING:
            return False
        verdicts = (
            status.readiness if each.is_readiness else status.health for each in task.checks
        )
        if any(verdict != Verdict.PASSING for verdict in verdicts):
            return False
        is_running = True
    return is_running
