"""Make room for a waiting instance by stopping instances of a lower tier or priority.

The masters preempt only between roles, and only up to a role's fair share. Aurora's rules apply
between jobs, so the scheduler enforces them on its own instances.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from protocol.messages.operator import QuotaView
from protocol.messages.values import Constraint
from protocol.model.quantities import amounts_of
from protocol.resources import Resources, dominant_share, sum_resources
from protocol.support.library_logging import log
from schedulers.aurora.definition import Job
from schedulers.aurora.jobs import Jobs
from schedulers.sdk import Instance, Instances, InstanceSpec, Record, Term
from schedulers.sdk.placement import Host, Need

DELAY_S = 10.0  # An instance waits this long for free resources before it preempts.
HOLD_S = 60.0  # after the victims' grace periods
RETRY_S = 300.0  # after a preemption whose resources the instance did not get
SEARCHES_MAX = 20  # in one round


class Hold(Record, frozen=True):
    """An agent on which room is being made for an instance. Lower ranks are not placed there."""

    agent_id: str
    version: str
    until: float


@dataclass(frozen=True, slots=True)
class Victim:
    """A launched instance that could be preempted."""

    name: str
    job: Job
    spec: InstanceSpec


def may_preempt(job: Job, other: Job) -> bool:
    """Return whether `job` outranks `other`: by tier, or else by priority within one role."""
    is_preferred, is_other_preferred = (each.effective_tier == "preferred" for each in (job, other))
    if is_preferred != is_other_preferred:
        return is_preferred
    return job.role == other.role and job.priority > other.priority


def choose_victims(need: Need, host: Host, candidates: Iterable[Victim]) -> list[Victim]:
    """Return victims that make room on a host, lowest rank first, or none if that is impossible."""

    def rank(victim: Victim) -> tuple[bool, int, float]:
        size, _ = dominant_share(victim.spec.resources, host.total)
        return victim.job.effective_tier == "preferred", victim.spec.tasks[0].priority, -size

    def fits(victims: Iterable[Victim]) -> bool:
        return need.take(host.free + _resources_of(victims)) is not None

    chosen: list[Victim] = []
    for victim in sorted(candidates, key=rank):
        chosen.append(victim)
        if fits(chosen):
            break
    else:
        return []
    for victim in chosen[-2::-1]:  # A larger victim may have made smaller ones unnecessary.
        if fits(rest := [each for each in chosen if each is not victim]):
            chosen = rest
    return chosen


class Preemptor:
    """Finds victims for the instances that have waited for the delay."""

    def __init__(
        self,
        term: Term,
        instances: Instances,
        jobs: Jobs,
        constrain: Callable[[Instance], tuple[Constraint, ...]],
        delay_s: float,
    ) -> None:
        self.holds = term.store.table("holds", Hold)  # by the name of the waiting instance
        self.preempted = term.store.table("preempted", str)  # the winner's key, by victim
        self._term, self._instances, self._jobs = term, instances, jobs
        self._constrain, self._delay_s = constrain, delay_s
        self._due_at: dict[str, float] = {}  # by the name of each instance without a launch
        for instance in instances.values():
            self.instance_changed(instance.name, instance)

    def instance_changed(self, name: str, instance: Instance | None) -> None:
        """Track the instances that wait, and end the hold of one that no longer does."""
        if instance is None or not instance.is_stopping:
            self.preempted.pop(name, None)
        if instance is not None and instance.goal == "run" and instance.launch is None:
            start = max(self._term.now(), instance.not_before)
            self._due_at[name] = start + self._delay_s
            return
        self._due_at.pop(name, None)
        self.holds.pop(name, None)

    def held_against(self, job: Job) -> tuple[str, ...]:
        """Return the agents that are held for instances that outrank a job."""
        configs = self._jobs.configs
        held = {h.agent_id for h in self.holds.values() if may_preempt(configs[h.version], job)}
        return tuple(sorted(held))

    async def run_round(self) -> None:
        """End the expired holds, and make room for the waiting instances, highest rank first."""
        now = self._term.now()
        for name in [name for name, hold in self.holds.items() if hold.until <= now]:
            del self.holds[name]
            self._due_at[name] = now + RETRY_S
        if not self._candidates():
            return
        quotas = await self._term.agents.list_quotas()
        await self._term.agents.refresh()
        if not self._instances.reconciliation.is_done:
            return
        running = self._running_by_agent()
        exhausted: set[str] = set()  # versions for which the search has failed
        searches = 0
        for instance in self._candidates():
            if instance.version not in exhausted:
                if searches == SEARCHES_MAX:
                    return
                searches += 1
                if self._make_room(instance, running, quotas):
                    continue
                exhausted.add(instance.version)
            self._due_at[instance.name] = self._term.now() + self._delay_s

    def _candidates(self) -> list[Instance]:
        def rank(instance: Instance) -> tuple[bool, int]:
            job = self._jobs.configs[instance.version]
            return job.effective_tier != "preferred", -job.priority

        now = self._term.now()
        due = (name for name, at in self._due_at.items() if at <= now and name not in self.holds)
        return sorted((self._instances[name] for name in due), key=rank)

    def _running_by_agent(self) -> dict[str, list[Victim]]:
        """Return the launched instances. Stopping one on revocable resources would free nothing."""
        found = defaultdict(list)
        for each in self._instances.values():
            if each.launch and not each.is_stopping and not each.launch.is_revocable:
                job, spec = self._jobs.configs[each.version], self._instances.spec_of(each.spec_id)
                found[each.launch.agent_id].append(Victim(each.name, job, spec))
        return found

    def _make_room(
        self, instance: Instance, running: dict[str, list[Victim]], quotas: Sequence[QuotaView]
    ) -> bool:
        job, spec = self._jobs.configs[instance.version], self._instances.spec_of(instance.spec_id)
        need = Need.of(spec)
        need = replace(need, constraints=need.constraints + self._constrain(instance))
        if job.constraints and any(self._instances[n].group == job.key for n in self.holds):
            return False  # The place of the held instance changes the job's limits.
        held = {each.agent_id for each in self.holds.values()}
        options = []
        for host in self._term.agents.hosts or ():
            if host.agent_id in held or not need.admits(host):
                continue
            if need.take(host.free) is not None:
                return False  # It waits for an offer or a quota, and not for room.
            weaker = (each for each in running.get(host.agent_id, ()) if may_preempt(job, each.job))
            victims = choose_victims(need, host, weaker)
            if victims and self._fits_quotas(spec, victims, quotas):
                options.append((host, victims))
        if not options:
            return False
        host, victims = min(options, key=lambda option: _cost(option[1]))
        grace_s = max(each.spec.tasks[0].kill_grace_ns for each in victims) / 1e9
        until = self._term.now() + grace_s + HOLD_S
        self.holds[instance.name] = Hold(host.agent_id, instance.version, until)
        for victim in victims:
            log.info("preempting", victim=victim.name, instance=instance.name, host=host.hostname)
            self._instances.restart(victim.name)
            self.preempted[victim.name] = job.key
        return True

    def _fits_quotas(
        self, spec: InstanceSpec, victims: list[Victim], quotas: Sequence[QuotaView]
    ) -> bool:
        held = [self._instances.spec_of(self._instances[name].spec_id) for name in self.holds]
        for quota in quotas:
            if not is_within(spec.role, quota.role):
                continue
            added = sum_resources(
                s.resources for s in (spec, *held) if is_within(s.role, quota.role)
            )
            freed = _resources_of(v for v in victims if is_within(v.spec.role, quota.role))
            used = amounts_of(quota.used)
            for name, limit in amounts_of(quota.limit).items():
                change = added.quantities.get(name, 0) - freed.quantities.get(name, 0)
                if used.get(name, 0) + change > limit:
                    return False
        return True


def is_within(role: str, ancestor: str) -> bool:
    """Return whether a role is `ancestor` or one of its descendants."""
    return f"{role}/".startswith(f"{ancestor}/")


def _resources_of(victims: Iterable[Victim]) -> Resources:
    return sum_resources(each.spec.resources for each in victims)


def _cost(victims: list[Victim]) -> tuple[bool, int, int]:
    has_preferred = any(each.job.effective_tier == "preferred" for each in victims)
    return has_preferred, max(each.spec.tasks[0].priority for each in victims), len(victims)
