"""List agents, arrange them for the topology map, and drain them."""

import re
from collections import Counter
from collections.abc import Mapping
from functools import lru_cache, partial

import msgspec

from master.core.records import Agent
from master.core.state import State
from master.core.views.listings import eligibility_of, view_agent
from protocol.messages.operator import ActivateAgent, AgentView, Done, DrainAgent
from protocol.model.ids import AgentId
from protocol.parsing.durations import parse_duration_ns
from quorate.cli.output.json_views import plain_agent
from quorate.gateway.call import Call, Json
from schedulers.sdk.http.bodies import read_json
from schedulers.sdk.http.errors import HttpError

MAP_AGENTS = 2000  # Per page, because a browser needs an element for each.
MAP_ATTRIBUTES_MAX = 30
MEASURES = ("cpus-allocated", "mem-allocated", "cpus-used", "mem-used")

Reports = Mapping[str, AgentView]


class AgentChange(msgspec.Struct, forbid_unknown_fields=True):
    agent: str
    deadline: str = ""
    force: bool = False


async def reports_for(call: Call) -> Reports:
    return {} if call.moment_ns else await call.gateway.agent_reports.current()


def condition_of(agent: Agent, reports: Reports) -> str:
    """Return the connection state of an absent agent, and otherwise its eligibility."""
    if agent.is_unreachable and not agent.gone:
        return "unreachable"
    report = reports.get(agent.id)
    return "disconnected" if report and report.state == "disconnected" else eligibility_of(agent)


async def list_agents(call: Call) -> Json:
    reports, state = await reports_for(call), await call.state()
    agents = list(state.agents.values())
    if wanted := call.text("state"):
        agents = [each for each in agents if condition_of(each, reports) == wanted]
    if call.text("search"):
        matches = call.searcher()
        agents = [each for each in agents if matches(_searched_text(each))]
    agents.sort(key=lambda each: _natural(each.hostname))
    return call.page(agents, partial(_agent_json, state, reports))


async def list_drains(call: Call) -> Json:
    state = await call.state()
    agents = [each for each in state.agents.values() if not each.is_active]
    agents.sort(key=lambda each: _natural(each.hostname))
    return call.page(agents, partial(_agent_json, state, {}))


async def show_agent(call: Call) -> Json:
    reports, state = await reports_for(call), await call.state()
    agent = state.agents.get(AgentId(call.required("agent")))
    if agent is None:
        raise HttpError(404, f"the cluster has no agent {call.text('agent')} at this time")
    return _agent_json(state, reports, agent) | {"may_drain": call.rights.allows("maintenance", "")}


async def show_topology(call: Call) -> Json:
    """Return one page of agents in the order of their groups, with the totals of those groups."""
    resource, _, kind = call.choice("measure", MEASURES).partition("-")
    reports, state = await reports_for(call), await call.state()
    names = Counter(each.name for agent in state.agents.values() for each in agent.attributes)
    by = call.text("by") or "rack"

    def measure(agent: Agent) -> int | None:
        if kind == "allocated":
            return agent.allocated.scalars.get(resource, 0)
        report = reports.get(agent.id)
        if report is None or report.state != "connected":
            return None
        return report.used.scalars.get(resource, 0) if report.used or not agent.tasks else None

    def cell(member: tuple[str, Agent]) -> Json:
        group, agent = member
        value, total = measure(agent), agent.total.scalars.get(resource)
        return {
            "agent_id": agent.id,
            "hostname": agent.hostname,
            "group": group,
            "state": condition_of(agent, reports),
            "tasks": len(agent.tasks),
            "share": None if value is None or not total else round(value / total, 4),
        }

    members = [(_attribute(agent, by), agent) for agent in state.agents.values()]
    members.sort(key=lambda each: (not each[0], _natural(each[0]), _natural(each[1].hostname)))
    page = call.page(members, cell, MAP_AGENTS)
    groups: dict[str, Counter[str]] = {each["group"]: Counter() for each in page["items"]}
    for name, agent in members:
        if (group := groups.get(name)) is not None:
            group["agents"] += 1
            if not agent.is_unreachable and (value := measure(agent)) is not None:
                group["value"] += value
                group["total"] += agent.total.scalars.get(resource, 0)
    return {
        "by": by,
        "attributes": sorted({by, "rack", *dict(names.most_common(MAP_ATTRIBUTES_MAX))}),
        "groups": [{"name": name, "value": 0, "total": 0, **sums} for name, sums in groups.items()],
        "agents": page,
    }


async def drain_agent(call: Call) -> Json:
    change: AgentChange = read_json(call.request, AgentChange)
    try:
        deadline_ns = parse_duration_ns(change.deadline)
    except ValueError as error:
        raise HttpError(400, str(error), field="deadline") from None
    request = DrainAgent(agent_id=change.agent, deadline_ns=deadline_ns, force=change.force)
    return {"message": (await call.ask_leader(request, Done)).text or "the drain has started"}


async def activate_agent(call: Call) -> Json:
    request = ActivateAgent(agent_id=read_json(call.request, AgentChange).agent)
    return {"message": (await call.ask_leader(request, Done)).text or "the agent is active"}


def _agent_json(state: State, reports: Reports, agent: Agent) -> Json:
    return plain_agent(view_agent(state, agent)) | {"state": condition_of(agent, reports)}


def _attribute(agent: Agent, name: str) -> str:
    return next((each.value for each in agent.attributes if each.name == name), "")


def _searched_text(agent: Agent) -> str:
    attributes = (f"{each.name}={each.value}" for each in agent.attributes)
    return "\n".join((agent.hostname, agent.id, *attributes))


@lru_cache(maxsize=1 << 16)
def _natural(name: str) -> str:
    """Return a sort key that puts `node2` before `node10`."""
    return re.sub(r"[0-9]+", lambda digits: digits[0].zfill(12), name)
