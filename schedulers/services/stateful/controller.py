"""Make the instances of stateful sets match their records.

Every decision follows from the stored records and instances, so a new leader simply continues.
"""

import dataclasses
from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec.structs import replace

from protocol.messages.values import TaskDescription, Variable
from schedulers.sdk import Instance, Instances, Term
from schedulers.services.catalog import Catalog
from schedulers.services.stateful import specs
from schedulers.services.stateful.addresses import choose_address, member_variables
from schedulers.services.stateful.records import (
    GROUP_PREFIX,
    Address,
    Member,
    StatefulSet,
    set_claims,
)
from schedulers.services.stateful.rollout import MemberState, Step, next_step, postpone_kill
from schedulers.services.stateful.runs import advance_run


class StatefulSets:
    """The stateful sets of one services scheduler."""

    def __init__(self, term: Term, instances: Instances, catalog: Catalog) -> None:
        self.on_change: Callable[[str], None] = lambda set_id: None  # of a set's endpoints
        self.records = term.store.table(
            "services.stateful_sets", StatefulSet, role_of=lambda _, each: self.role_of(each)
        )
        self.instances, self.roles, self.claims = instances, catalog.roles, catalog.claims
        self._term, self.catalog = term, catalog
        for stateful in self.records.values():
            catalog.instance_counts[self.role_of(stateful)] += len(stateful.members)
        for set_id in self.records:
            self._advance_soon(set_id)

    def role_of(self, stateful: StatefulSet) -> str:
        """Return the role in which a set runs."""
        return self.roles.of(stateful.definition)

    def put(self, stateful: StatefulSet) -> None:
        """Store a validated record, and act on it."""
        missing = stateful.definition.instances - len(stateful.members)
        members = stateful.members + (Member(),) * missing
        old = self.records.get(stateful.id)
        self.records[stateful.id] = replace(stateful, members=members)
        added = len(members) - (len(old.members) if old else 0)
        self.catalog.instance_counts[self.role_of(stateful)] += added
        if old is None or old.definition is not stateful.definition:
            self.claims.put(stateful.id, self.role_of(stateful), set_claims(stateful.definition))
        self.on_change(stateful.id)
        self._advance_soon(stateful.id)

    def instance_of(self, stateful: StatefulSet, index: int) -> Instance | None:
        """Return a member's instance."""
        return self.instances.get(stateful.instance_name(index))

    def states(self, stateful: StatefulSet) -> list[MemberState]:
        """Return the states of all members, including those that scaling down has stopped."""
        version = self._version(stateful)
        return [self._state(stateful, index, version) for index in range(len(stateful.members))]

    def unready_s(self, stateful: StatefulSet, index: int) -> float:
        """Return how long a started member's task has run without passing its checks."""
        member, instance = stateful.members[index], self.instance_of(stateful, index)
        if member.is_proven or not member.version or instance is None or instance.launch is None:
            return 0
        launch = instance.launch
        if instance.is_stopping or launch.available_at or launch.unreachable_at:
            return 0
        return self._term.now() - launch.launched_at

    def step(self, stateful: StatefulSet) -> Step:
        """Return the set's next step, or the reason for which it waits."""
        missing = (each.id for each in self._dependencies(stateful) if not self._serves(each))
        return next_step(
            stateful.definition,
            self.states(stateful),
            missing_dependency=next(missing, ""),
            is_forced=stateful.is_forced,
        )

    def instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        """Handle the change of a member's or a command's instance."""
        if instance := after or before:
            set_id = _set_id(instance)
            if bool(before and before.is_available) != bool(after and after.is_available):
                self.on_change(set_id)
            self._advance_soon(set_id)

    def may_kill(self, instance: Instance) -> bool:
        """Check the quorum again, because members can fail during the stop delay or a failover."""
        stateful = self.records.get(_set_id(instance))
        if stateful is None or stateful.is_forced or instance.name == stateful.command_instance:
            return True
        if not _is_retiring(stateful.members[_index_of(instance)], instance):
            return True
        is_known = self.instances.reconciliation.is_done
        return is_known and postpone_kill(stateful.definition, self.states(stateful)) is None

    def prepare_task(self, instance: Instance, task: TaskDescription) -> TaskDescription:
        """Return the task with the current addresses of the members."""
        stateful = self.records[_set_id(instance)]
        if instance.name != stateful.command_instance:
            index = _index_of(instance)
        else:
            assert stateful.run is not None
            index = stateful.run.pending[0]
        variables = member_variables(stateful, index, self._dependencies(stateful))
        taken = {each.name for each in task.environment}
        added = (Variable(name, value) for name, value in variables.items() if name not in taken)
        return dataclasses.replace(task, environment=(*task.environment, *added))

    def _advance_soon(self, set_id: str) -> None:
        self._term.timers.soon(("stateful.advance", set_id), partial(self._advance, set_id))

    def _advance(self, set_id: str) -> None:
        if (before := self.records.get(set_id)) is None:
            return
        if not self.instances.reconciliation.is_done:  # A member may have failed unnoticed.
            key = ("stateful.advance", set_id)
            self.instances.reconciliation.defer(key, partial(self._advance, set_id))
            return
        if before.is_removing:
            self._remove(before)
            return
        stateful = self._note_ready(self._place(before))
        step = self.step(stateful)
        is_busy = stateful.command_instance in self.instances
        if not is_busy:
            stateful = self._perform(stateful, step)
        is_changing = bool(step.starts or step.stops or step.waits_for is not None)
        states = self.states(stateful)
        stateful = advance_run(
            stateful, self.instances, self.roles, states, may_start=not is_changing
        )
        if step == Step():
            stateful = replace(stateful, is_forced=False)
        if stateful != before:
            self.put(stateful)
        for other in self.records.values():
            if set_id in other.definition.dependencies:
                self._advance_soon(other.id)

    def _place(self, stateful: StatefulSet) -> StatefulSet:
        """Give each new member a placeholder, and an address once the placeholder runs."""
        spec = None
        elsewhere: list[Address] | None = None  # of the members of other sets
        for index, member in enumerate(stateful.members):
            name, instance = stateful.instance_name(index), self.instance_of(stateful, index)
            if index >= stateful.definition.instances:
                if not member.is_placed:
                    self.instances.remove(name)
                elif instance and not member.version:  # It may still have its placeholder.
                    self.instances.stop(name)
                continue
            if member.is_placed or (instance and instance.goal == "remove"):
                continue
            spec = spec or specs.placeholder_spec(stateful.definition, self.roles.implicit)
            if instance is None or instance.version != spec.version:
                specs.declare(self.instances, self.roles, name, spec, stateful.group)
            elif instance.launch and instance.launch.started_at and not instance.is_stopping:
                if elsewhere is None:
                    elsewhere = self._addresses_beside(stateful)
                others = [*elsewhere, *filter(None, (each.address for each in stateful.members))]
                hosts = self._term.agents.hosts or ()
                address = choose_address(spec, instance.launch, member, others, hosts)
                stateful = with_member(stateful, index, is_placed=True, address=address)
        return stateful

    def _addresses_beside(self, stateful: StatefulSet) -> list[Address]:
        """Return the addresses of other sets' members on the agents that this set uses."""
        launches = (each.launch for each in self.instances.in_group(stateful.group))
        agent_ids = {each.agent_id for each in launches if each}
        others = (each for each in self.records.values() if each.id != stateful.id)
        addresses = (member.address for each in others for member in each.members)
        return [each for each in addresses if each and each.agent_id in agent_ids]

    def _note_ready(self, stateful: StatefulSet) -> StatefulSet:
        now = self._term.now()
        for index, member in enumerate(stateful.members):
            ready_at = self._ready_at(stateful, index)
            if ready_at is not None and ready_at > now:
                again = partial(self._advance_soon, stateful.id)
                self._term.timers.ensure(("stateful.ready", stateful.id), ready_at, again)
            elif ready_at is not None and not member.is_proven:
                stateful = with_member(stateful, index, is_proven=True, has_joined=True)
        return stateful

    def _perform(self, stateful: StatefulSet, step: Step) -> StatefulSet:
        base = specs.base_spec(stateful.definition, self.roles.implicit)
        for instance in self.instances.in_group(stateful.group):
            spec = self.instances.spec_of(instance.spec_id)
            if instance.goal == "run" and spec.backoff != base.backoff:  # This restarts nothing.
                spec = replace(spec, backoff=base.backoff)
                specs.declare(self.instances, self.roles, instance.name, spec, stateful.group)
        for index in step.starts:
            member = stateful.members[index]
            assert member.address is not None
            version = f"{self._version(stateful)}.{member.restarts}"
            spec = specs.member_spec(base, member.address, version)
            specs.declare(
                self.instances, self.roles, stateful.instance_name(index), spec, stateful.group
            )
            stateful = with_member(stateful, index, version=version, is_proven=False)
        for index in step.stops:
            self.instances.stop(stateful.instance_name(index))
            stateful = with_member(stateful, index, version="", is_proven=False)
        return stateful

    def _remove(self, stateful: StatefulSet) -> None:
        names = [*map(stateful.instance_name, range(len(stateful.members)))]
        names.append(stateful.command_instance)
        for name in names:
            self.instances.remove(name)
        if not any(name in self.instances for name in names):
            del self.records[stateful.id]
            self.catalog.instance_counts[self.role_of(stateful)] -= len(stateful.members)
            self.claims.put(stateful.id, "", ())
            self.on_change(stateful.id)

    def _version(self, stateful: StatefulSet) -> str:
        if not stateful.definition.restart_on_member_change:
            return stateful.revision
        watched = [stateful, *self._dependencies(stateful)]
        addresses = [member.address for each in watched for member in each.active if member.address]
        return f"{stateful.revision}.{specs.digest(addresses)}"

    def _state(self, stateful: StatefulSet, index: int, version: str) -> MemberState:
        member, instance = stateful.members[index], self.instance_of(stateful, index)
        launch, ready_at = instance.launch if instance else None, self._ready_at(stateful, index)
        return MemberState(
            name=stateful.member_name(index),
            is_placed=member.is_placed,
            is_started=bool(member.version),
            is_current=member.version == f"{version}.{member.restarts}",
            is_proven=member.is_proven,
            is_available=ready_at is not None,
            is_ready=ready_at is not None and ready_at <= self._term.now(),
            is_retiring=_is_retiring(member, instance),
            is_unreachable=self._is_unreachable(instance),
            has_task=launch is not None,
        )

    def _is_unreachable(self, instance: Instance | None) -> bool:
        if instance is None or instance.home is None:
            return False
        if instance.launch is not None:
            return instance.launch.unreachable_at > 0
        hosts = self._term.agents.hosts
        return hosts is not None and all(each.agent_id != instance.home.agent_id for each in hosts)

    def _ready_at(self, stateful: StatefulSet, index: int) -> float | None:
        """Return the time from which an available member counts as ready."""
        instance = self.instance_of(stateful, index)
        if not (stateful.members[index].version and instance and instance.is_available):
            return None
        assert instance.launch is not None
        return instance.launch.available_at + stateful.definition.min_ready_seconds

    def _dependencies(self, stateful: StatefulSet) -> list[StatefulSet]:
        return [self.records[each] for each in stateful.definition.dependencies]

    def _serves(self, stateful: StatefulSet) -> bool:
        ready = sum(each.is_ready for each in self.states(stateful))
        return ready >= max(stateful.definition.ready_min, 1)


def is_stateful(instance: Instance) -> bool:
    """Return whether an instance belongs to a stateful set."""
    return instance.group.startswith(GROUP_PREFIX)


def with_member(stateful: StatefulSet, index: int, **fields: Any) -> StatefulSet:
    """Return the set with these fields of one member changed."""
    members = list(stateful.members)
    members[index] = replace(members[index], **fields)
    return replace(stateful, members=tuple(members))


def _is_retiring(member: Member, instance: Instance | None) -> bool:
    if member.is_proven or not member.has_joined:  # A new member still runs its placeholder.
        return False
    if instance is None or instance.launch is None or instance.goal == "remove":
        return False
    return instance.is_stopping and instance.launch.available_at > 0


def _index_of(instance: Instance) -> int:
    return int(instance.name.rpartition("-")[2])


def _set_id(instance: Instance) -> str:
    return instance.group.removeprefix(GROUP_PREFIX).partition(":")[0]
