"""The changes that a what-if question makes to the cluster: agents, quotas and weights."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import TypeVar

from msgspec.structs import replace

from master.allocator.role_tree import lineage
from master.core.settings import Settings
from master.core.validation import check_role
from master.history.records import AgentRecord, RoleRecord
from protocol.constraints import format_constraints, is_admitted
from protocol.messages.values import Attribute, Constraint
from protocol.model.quantities import parse_quantities
from protocol.parsing.attributes import parse_attribute_list
from protocol.parsing.constraints import parse_constraints
from protocol.parsing.numbers import parse_number, show
from protocol.resources import EMPTY, Resources, format_resources, parse_resources
from protocol.support.text import count_of
from quorate.planning.errors import InvalidQuestion, PlanningError

AGENTS_MAX = Settings().agents_max
_NEW_AGENTS = re.compile(
    r"\s*\+?([0-9]{1,9})\s*(?:[x*:=\s\N{MULTIPLICATION SIGN}]\s*([^@]+))?(?:@(.+))?", re.DOTALL
)
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class NewAgents:
    """Agents to add. Empty `resources` selects those that most existing agents have."""

    count: int
    resources: Resources = EMPTY
    attributes: tuple[Attribute, ...] = ()


@dataclass(frozen=True, slots=True)
class Scenario:
    """A set of changes. An agent is removed if it meets all constraints of one of `without`."""

    without: tuple[tuple[Constraint, ...], ...] = ()
    added: tuple[NewAgents, ...] = ()
    guarantees: dict[str, dict[str, int]] = field(default_factory=dict)
    limits: dict[str, dict[str, int]] = field(default_factory=dict)
    weights_milli: dict[str, int] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.without or self.added or self.roles)

    @property
    def roles(self) -> list[str]:
        """The roles whose quota or weight changes."""
        return sorted({*self.guarantees, *self.limits, *self.weights_milli})

    def removes(self, agent: AgentRecord) -> bool:
        return any(is_admitted(each, agent.agent_id, agent) for each in self.without)

    def change_role(self, record: RoleRecord) -> RoleRecord:
        """Return the record with the scenario's quota and weight in place of its own."""
        return replace(
            record,
            weight_milli=self.weights_milli.get(record.role, record.weight_milli),
            guarantee=self.guarantees.get(record.role, record.guarantee),
            limit=self.limits.get(record.role, record.limit),
        )

    def check_without(self, agents: Sequence[AgentRecord]) -> None:
        """Raises: PlanningError if a selector matches no agent, which suggests a typing error."""
        for selector in self.without:
            if not any(is_admitted(selector, each.agent_id, each) for each in agents):
                raise PlanningError(
                    f"no agent matches --without {format_constraints(selector)}; "
                    "`quorate agent list -o json` shows the attributes"
                )

    def new_agents(self, existing: Sequence[AgentRecord]) -> list[AgentRecord]:
        """Return the agents to add. Raises: PlanningError if their resources are unknown."""
        usual = Counter(each.resources for each in existing).most_common(1)
        taken = {each.agent_id for each in existing}
        agents: list[AgentRecord] = []
        for group in self.added:
            if not group.resources and not usual:
                raise PlanningError("there is no agent to copy; give --add-agents the resources")
            resources = group.resources or usual[0][0]
            for _ in range(group.count):
                name = f"added-{len(agents) + 1}"
                while name in taken:
                    name += "-new"
                agents.append(AgentRecord(name, name, resources, group.attributes))
        return agents

    def describe(self, existing: Sequence[AgentRecord], roles: Iterable[str]) -> list[str]:
        """Describe the changes of agents, and name the changed roles that are not in `roles`."""
        texts = []
        if removed := {each.agent_id for each in existing if self.removes(each)}:
            texts.append(f"The scenario removes {count_of(len(removed), 'agent')}.")
        for resources, count in Counter(e.resources for e in self.new_agents(existing)).items():
            agents = count_of(count, "agent")
            texts.append(f"The scenario adds {agents} with {format_resources(resources)}.")
        known = {branch for role in roles for branch in lineage(role)}
        unused = [role for role in self.roles if role not in known]
        return texts + [f"The changed role {role} has no tasks; check its name." for role in unused]


def parse_scenario(
    *,
    without: Sequence[str] = (),
    add_agents: Sequence[str] = (),
    guarantees: Sequence[str] = (),
    limits: Sequence[str] = (),
    weights: Sequence[str] = (),
) -> Scenario:
    """Parse the flags that describe a scenario. Raises: InvalidQuestion, which names the flag."""
    added = tuple(_parse("--add-agents", text, _parse_new_agents) for text in add_agents)
    if (count := sum(each.count for each in added)) > AGENTS_MAX:
        raise InvalidQuestion(f"--add-agents: {count} agents exceed the limit of {AGENTS_MAX}")
    return Scenario(
        without=tuple(_parse("--without", text, parse_constraints) for text in without),
        added=added,
        guarantees=_parse_by_role("--guarantee", guarantees, _parse_amounts, "web=cpus:4"),
        limits=_parse_by_role("--limit", limits, _parse_amounts, "web=cpus:8"),
        weights_milli=_parse_by_role("--weight", weights, _parse_weight_milli, "web=2"),
    )


def _parse(flag: str, text: str, parse: Callable[[str], T]) -> T:
    try:
        return parse(text)
    except ValueError as error:
        raise InvalidQuestion(f"{flag}: {error}") from None


def _parse_by_role(
    flag: str, texts: Sequence[str], parse: Callable[[str], T], example: str
) -> dict[str, T]:
    found: dict[str, T] = {}
    for text in texts:
        parts = re.split(r"[=:]", text, maxsplit=1)
        if len(parts) < 2:
            raise InvalidQuestion(f"{flag}: {show(text)} is not of the form {example}")
        role, value = (each.strip() for each in parts)
        if refused := check_role(role):
            raise InvalidQuestion(f"{flag}: {refused.text}")
        if role in found:
            raise InvalidQuestion(f"{flag}: the role {role} is given twice")
        try:
            found[role] = parse(value)
        except ValueError as error:
            raise InvalidQuestion(f"{flag} of role {role}: {error}; write {example}") from None
    return found


def _parse_amounts(text: str) -> dict[str, int]:
    return {} if text.lower() == "none" else parse_quantities(text)


def _parse_weight_milli(text: str) -> int:
    return round(1000 * parse_number(text, 0.001, 1_000_000))


def _parse_new_agents(text: str) -> NewAgents:
    found = _NEW_AGENTS.fullmatch(text)
    if found is None or not int(found[1]):
        raise ValueError(f"{show(text)} is not of the form 4, or 4xcpus:16;mem:64GiB@rack:r9")
    resources = parse_resources(found[2] or "")
    if found[2] and not {"cpus", "mem"} <= resources.scalars.keys():
        raise ValueError(f"{show(text)} lacks cpus or mem, so these agents could run no task")
    attributes = parse_attribute_list(found[3] or "")
    return NewAgents(int(found[1]), resources, tuple(Attribute(*e) for e in attributes.items()))
