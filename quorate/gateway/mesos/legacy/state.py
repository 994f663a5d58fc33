"""The legacy endpoints that list the cluster's state."""

from collections import Counter, defaultdict

from master.allocator.role_tree import sum_up
from master.core.records import Task
from master.core.state import charge_role, charged_by_role
from master.core.views.listings import view_roles
from protocol.resources import Resources
from quorate.gateway.call import Call, Json
from quorate.gateway.mesos.legacy.records import Records
from quorate.gateway.mesos.legacy.resources import flatten
from quorate.gateway.mesos.legacy.tasks import TaskRecords
from quorate.gateway.mesos.operator import process
from quorate.gateway.mesos.operator.listing import Listing, without_collections
from quorate.gateway.mesos.operator.originals import state_of
from quorate.gateway.mesos.operator.roles import frameworks_by_role
from quorate.gateway.mesos.translation.resources import write_amount
from quorate.gateway.mesos.translation.tasks import task_id_of
from quorate.gateway.mesos.version import VERSION_INFO

TASKS_DEFAULT = 100
TASK_STATES = (
    *("STAGING", "STARTING", "RUNNING", "KILLING", "FINISHED", "KILLED", "FAILED", "LOST"),
    *("ERROR", "UNREACHABLE"),
)


async def show_state(call: Call) -> Json:
    listing, master = await Listing.current(call), process.get_master(call)
    records, info = Records(listing), master["master_info"]
    with without_collections():
        agents = list(map(records.agent, listing.agents()))
        frameworks = _list_frameworks(listing, records)
    active = sum(agent["active"] for agent in agents)
    return {
        **VERSION_INFO,
        "start_time": master["start_time"],
        "elected_time": master["elected_time"],
        "id": info["id"],
        "pid": info["pid"],
        "hostname": info["hostname"],
        "capabilities": ["AGENT_DRAINING"],
        "activated_slaves": active,
        "deactivated_slaves": len(agents) - active,
        "unreachable_slaves": len(listing.state.agents) - len(agents),
        "leader": info["pid"],
        "leader_info": {name: info[name] for name in ("id", "pid", "port", "hostname")},
        "cluster": call.gateway.config.cluster,
        "flags": process.flags_of(call) if listing.rights.sees_all else {},
        "slaves": agents,
        "recovered_slaves": [],
        "orphan_tasks": [],
        **frameworks,
    }


async def show_summary(call: Call) -> Json:
    """List the agents and frameworks, each with the number of its tasks by state."""
    listing = await Listing.current(call)
    records, frameworks = Records(listing), []
    counts: dict[str, Counter[str]] = defaultdict(Counter)
    owners: dict[str, dict[str, None]] = defaultdict(dict)
    for framework in listing.frameworks():
        if framework.is_removed:
            continue
        own: Counter[str] = Counter()
        tasks = _all_tasks(listing, framework.id)
        for task in tasks:
            state = state_of(task.status)
            own[state] += 1
            counts[task.agent_id][state] += 1
            owners[task.agent_id][framework.id] = None
        agent_ids = list(dict.fromkeys(task.agent_id for task in tasks))
        summary = records.framework_summary(framework)
        frameworks.append(summary | _by_state(own) | {"slave_ids": agent_ids})
    agents = [
        records.agent(each) | _by_state(counts[each.id]) | {"framework_ids": list(owners[each.id])}
        for each in listing.agents()
    ]
    return {
        "hostname": process.get_master(call)["master_info"]["hostname"],
        "cluster": call.gateway.config.cluster,
        "slaves": agents,
        "frameworks": frameworks,
    }


async def list_agents(call: Call) -> Json:
    listing = await Listing.current(call)
    with without_collections():
        agents = list(map(Records(listing).full_agent, listing.agents(call.text("slave_id"))))
    return {"slaves": agents, "recovered_slaves": []}


async def list_frameworks(call: Call) -> Json:
    listing = await Listing.current(call)
    with without_collections():
        return _list_frameworks(listing, Records(listing), call.text("framework_id"))


async def list_tasks(call: Call) -> Json:
    """List tasks by launch time, newest first unless `order` is `asc`. A limit of -1 lists all."""
    offset, limit = call.number("offset"), None
    if call.text("limit") != "-1":
        limit = call.number("limit") if call.text("limit") else TASKS_DEFAULT
    is_descending = call.choice("order", ("des", "desc", "asc")) != "asc"
    listing = await Listing.current(call, has_offers=False)
    tasks = _all_tasks(listing, call.text("framework_id"))
    if task_id := call.text("task_id"):
        tasks = [task for task in tasks if task_id_of(task.description) == task_id]
    tasks.sort(key=lambda task: task.launch, reverse=is_descending)
    with without_collections():
        return {"tasks": list(map(TaskRecords(listing).of, tasks[offset:][:limit]))}


async def list_roles(call: Call) -> Json:
    """List the roles. A role's totals include its sub-roles."""
    listing = await Listing.current(call)
    state, frameworks = listing.state, frameworks_by_role(listing)
    own_offers: dict[str, dict[str, int]] = {}
    for offers in listing.offers_by_agent.values():
        for offer in offers:
            charge_role(own_offers, offer.role, offer.resources.scalars)
    offered, reserved = sum_up(own_offers), sum_up(state.reserved)
    consumed, roles = sum_up(charged_by_role(state, is_offered=False)), []
    for view in view_roles(state):
        if not listing.sees(role := view.role):
            continue
        quota, in_offers = state.quotas.get(role), Resources(offered.get(role, {}))
        roles.append(
            {
                "name": role,
                "weight": view.weight_milli / 1000,
                "quota": {
                    "role": role,
                    "guarantee": _amounts(quota.guarantee if quota else {}),
                    "limit": _amounts(quota.limit if quota else {}),
                    "consumed": _amounts(consumed.get(role, {})),
                },
                "resources": flatten(view.allocated + in_offers),
                "allocated": _amounts(view.allocated.scalars),
                "offered": _amounts(in_offers.scalars),
                "reserved": _amounts(reserved.get(role, {})),
                "frameworks": frameworks.get(role, []),
            }
        )
    return {"roles": roles}


def _list_frameworks(listing: Listing, records: Records, only: str = "") -> Json:
    listed = listing.frameworks(only)
    return {
        "frameworks": [records.framework(each) for each in listed if not each.is_removed],
        "completed_frameworks": [records.framework(each) for each in listed if each.is_removed],
        "unregistered_frameworks": [],
    }


def _all_tasks(listing: Listing, framework_id: str) -> list[Task]:
    lists = map(listing.tasks_of, listing.frameworks(framework_id))
    return [task for each in lists for task in (*each.active, *each.unreachable, *each.completed)]


def _by_state(counts: Counter[str]) -> dict[str, int]:
    return {f"TASK_{name}": 0 for name in TASK_STATES} | counts


def _amounts(amounts: dict[str, int]) -> dict[str, float]:
    return {name: write_amount(name, amount) for name, amount in amounts.items()}
