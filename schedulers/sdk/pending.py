"""The queue of instances that wait for resources, grouped by their requirements."""

from collections.abc import Callable, Hashable, Iterator
from dataclasses import replace
from functools import partial

from protocol.messages.values import Constraint
from schedulers.sdk.context import Term
from schedulers.sdk.drains import Drains
from schedulers.sdk.instance import Instance
from schedulers.sdk.instances import Instances
from schedulers.sdk.placement import Need, explain_shortage, rule_constraints

NEEDS_CACHED_MAX = 10_000


class PendingQueue:
    """Instances with equal requirements share a bucket, so each offer is tested once per bucket."""

    def __init__(
        self,
        term: Term,
        instances: Instances,
        drains: Drains,
        constrain: Callable[[Instance], tuple[Constraint, ...]] | None = None,
    ) -> None:
        self.on_change: Callable[[], None] = lambda: None
        self._term, self._instances, self._drains = term, instances, drains
        self._constrain = constrain
        self._buckets: dict[Hashable, dict[str, None]] = {}
        self._keys: dict[str, Hashable] = {}
        self._needs: dict[str, Need] = {}  # by spec id
        instances.listeners.append(self._instance_changed)
        instances.explain = self._explain
        for instance in instances.values():
            self._instance_changed(None, instance)

    def __bool__(self) -> bool:
        return bool(self._buckets)

    def buckets(self) -> list[dict[str, None]]:
        """Return the names in each bucket, oldest first. A launch removes its name."""
        return list(self._buckets.values())

    def heads(self) -> Iterator[tuple[Instance, int]]:
        """Yield the first instance of each bucket, with the bucket's size."""
        for names in self._buckets.values():
            yield self._instances[next(iter(names))], len(names)

    def role_of(self, instance: Instance) -> str:
        """Return the role whose offers the instance uses. Volumes keep their reservation's role."""
        if instance.home is not None:
            return instance.home.role
        return self._instances.role_of(instance.spec_id)

    def need_of(self, instance: Instance) -> Need:
        """Return the instance's requirements, given the instances that are placed by now."""
        spec, need = self._instances.spec_of(instance.spec_id), self._static_need(instance)
        if instance.home is not None:
            return Need(
                spec.resources, need.ports, (Constraint("agent", (instance.home.agent_id,)),)
            )
        added: tuple[Constraint, ...] = ()
        if spec.rules:
            peers = [
                each
                for each in self._instances.in_group(instance.group)
                # An instance with volumes stays on its agent through restarts and updates.
                if (each.version == instance.version or each.home is not None)
                and each.goal == "run"
                and not self._drains.is_draining(each)
            ]
            places = (each.home or (None if each.is_stopping else each.launch) for each in peers)
            placed = [each for each in places if each is not None]
            added = rule_constraints(spec, placed, len(peers), self._term.agents.hosts or ())
        if self._constrain is not None:
            added += self._constrain(instance)
        if spec.restarts and (agents := self._drains.agents):
            added += (Constraint("agent", agents, is_negated=True),)
        return replace(need, constraints=need.constraints + added) if added else need

    def _static_need(self, instance: Instance) -> Need:
        if instance.spec_id not in self._needs:
            if len(self._needs) >= NEEDS_CACHED_MAX:
                self._needs.clear()
            self._needs[instance.spec_id] = Need.of(self._instances.spec_of(instance.spec_id))
        return self._needs[instance.spec_id]

    def _explain(self, instance: Instance) -> str:
        hosts, home = self._term.agents.hosts, instance.home
        if (role := self.role_of(instance)) not in self._term.framework.roles:
            return f"the framework no longer has the role {role}"
        if hosts is None:
            return "waiting for a suitable offer"
        if home is not None and all(host.agent_id != home.agent_id for host in hosts):
            return f"its volumes are on {home.hostname}, which is unreachable or not active"
        return (
            explain_shortage(self.need_of(instance), hosts)
            or f"waiting for an offer; `quorate explain {role}` shows the role's quota and share"
        )

    def _instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        name = (after or before).name  # type: ignore[union-attr]
        self._term.timers.cancel(("sdk.backoff", name))
        key = None
        if after and after.goal == "run" and not after.launch and not after.is_finished:
            if after.not_before > self._term.now():
                self._term.timers.set(
                    ("sdk.backoff", name), after.not_before, partial(self._wake, name)
                )
            else:
                key = self._key_of(after)
        old = self._keys.get(name)
        if old is not None and old != key:
            del self._keys[name], self._buckets[old][name]
            if not self._buckets[old]:
                del self._buckets[old]
        if key is not None:
            self._keys[name] = key
            self._buckets.setdefault(key, {})[name] = None
        # Any change can alter the placement rules of the instances that wait.
        if self._buckets or old is not None:
            self.on_change()

    def _wake(self, name: str) -> None:
        self._instance_changed(None, self._instances[name])

    def _key_of(self, instance: Instance) -> Hashable:
        spec = self._instances.spec_of(instance.spec_id)
        if instance.home is not None:
            return instance.name
        if spec.rules or self._constrain is not None:
            return (instance.group, instance.spec_id)
        return (spec.role, spec.restarts, self._static_need(instance))
