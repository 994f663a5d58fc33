"""The handlers of Myriad's REST calls. `?cluster=NAME` selects one of several clusters."""

from collections import Counter
from typing import Annotated

import msgspec

from protocol.constraints import is_admitted
from schedulers.elastic.api import access
from schedulers.elastic.api.checks import check_node
from schedulers.elastic.api.clusters import remove_cluster
from schedulers.elastic.api.views import Json, node_state
from schedulers.elastic.cluster import Cluster
from schedulers.elastic.definition import NODES_MAX, Section, read_constraints, require_profile
from schedulers.elastic.policy.state import removal_order
from schedulers.elastic.scheduler import ElasticScheduler
from schedulers.sdk.http import HttpError, Request, Response, convert, json_response, read_json
from schedulers.sdk.http.errors import unavailable

SERVICE_INSTANCES_MAX = 16
TASK_LISTS = {
    "pending": "pendingTasks",
    "starting": "stagingTasks",
    "running": "activeTasks",
    "draining": "killableTasks",
    "stopping": "killableTasks",
}

Instances = Annotated[int, msgspec.Meta(ge=1, le=NODES_MAX)]


class FlexRequest(Section, frozen=True):
    """The body of `flexup` and `flexdown`."""

    instances: Instances
    profile: str = ""
    constraints: tuple[str, ...] | None = None


class ServiceRequest(Section, frozen=True, rename="camel"):
    """The body of `flexupservice` and `flexdownservice`."""

    instances: Instances
    service_name: str


async def flex_up(scheduler: ElasticScheduler, request: Request) -> Response:
    """Add nodes that stay until they are flexed down."""
    await scheduler.agents.refresh()
    cluster = access.cluster_to_change(scheduler, request, "run")
    body: FlexRequest = convert(_read_body(request), FlexRequest)
    definition, constraints = cluster.record.definition, read_constraints(body.constraints or ())
    profile = body.profile or definition.default_profile
    size = require_profile(definition, profile)
    check_node(definition, cluster.adapter, size, scheduler.agents.hosts, constraints)
    if len(cluster.nodes) + body.instances > NODES_MAX:
        text = f"the cluster has no room for that many nodes; the limit is {NODES_MAX}"
        raise HttpError(409, text, field="instances")
    cluster.require_room(body.instances)
    names = [
        cluster.nodes.add(profile, size, is_manual=True, constraints=constraints)
        for _ in range(body.instances)
    ]
    access.audit(request, "run", cluster, f"flexed up by {len(names)} of {profile}")
    return json_response({"nodes": names}, 202)


def flex_down(scheduler: ElasticScheduler, request: Request) -> Response:
    """Drain the matching nodes whose loss costs least, or all of them if there are fewer."""
    cluster = access.cluster_to_change(scheduler, request, "kill")
    body: FlexRequest = convert(_read_body(request), FlexRequest)
    constraints = read_constraints(body.constraints or ())
    if body.profile and all(each.profile != body.profile for each in cluster.nodes.values()):
        require_profile(cluster.record.definition, body.profile)
    is_launched = any(map(cluster.nodes.launch_of, cluster.nodes))
    if is_launched and cluster.is_ready and not (cluster.observed.has_report or cluster.errors):
        text = "the new leader has not yet learned which nodes are in use; try again"
        raise unavailable(text)

    def matches(name: str) -> bool:
        if (launch := cluster.nodes.launch_of(name)) is None:
            return set(constraints) <= set(cluster.nodes[name].constraints)
        return is_admitted(constraints, launch.agent_id, launch)

    candidates = [
        node
        for node in cluster.state().nodes
        if node.stays and body.profile in ("", node.profile) and matches(node.name)
    ]
    names = [each.name for each in sorted(candidates, key=removal_order)[: body.instances]]
    cluster.require_room(0)
    for name in names:
        cluster.drain(name)
    access.audit(request, "kill", cluster, f"flexed down by {len(names)}")
    return json_response({"nodes": names}, 202)


def flex_service_up(scheduler: ElasticScheduler, request: Request) -> Response:
    """Start instances of an auxiliary service."""
    return _flex_service(scheduler, request, "run", 1)


def flex_service_down(scheduler: ElasticScheduler, request: Request) -> Response:
    """Stop instances of an auxiliary service."""
    return _flex_service(scheduler, request, "kill", -1)


def _flex_service(
    scheduler: ElasticScheduler, request: Request, action: str, sign: int
) -> Response:
    cluster = access.cluster_to_change(scheduler, request, action)
    body: ServiceRequest = convert(_read_body(request), ServiceRequest)
    name, known = body.service_name, cluster.adapter.service_programs()
    if name not in known:
        remedy = f"use one of {', '.join(known)}" if known else "this kind of cluster has none"
        raise HttpError(400, f"there is no service {name!r}; {remedy}", field="serviceName")
    count = max(0, cluster.record.services.get(name, 0) + sign * body.instances)
    if count > SERVICE_INSTANCES_MAX:
        text = f"a service has at most {SERVICE_INSTANCES_MAX} instances"
        raise HttpError(400, text, field="instances")
    cluster.require_room(max(0, sign * body.instances))
    cluster.update(services=cluster.record.services | {name: count})
    access.audit(request, action, cluster, f"scaled {name} to {count}")
    return json_response({"serviceName": name, "instances": count}, 202)


def get_config(scheduler: ElasticScheduler, request: Request) -> Json:
    """Return the cluster's configuration under Myriad's names."""
    cluster = access.find_cluster(scheduler, request)
    definition, overhead = cluster.record.definition, cluster.adapter.node_overhead()
    return {
        "frameworkName": scheduler.term.framework.name,
        "frameworkRole": cluster.record.role,
        "frameworkUser": definition.user,
        "rebalancer": definition.scaling.automatic,
        "profiles": {
            name: {"cpu": f"{size.cpus:g}", "mem": str(size.mem_mib)}
            for name, size in definition.sizes.items()
        },
        "nmInstances": Counter(each.profile for each in cluster.nodes.staying()),
        "nodemanager": {"cpus": overhead.cpus, "jvmMaxMemoryMB": overhead.mem_mib},
        "services": {
            name: {
                "serviceName": name,
                "cpus": program.size.cpus,
                "jvmMaxMemoryMB": program.size.mem_mib,
                "maxInstances": SERVICE_INSTANCES_MAX,
            }
            for name, program in cluster.adapter.service_programs().items()
        },
    }


def get_state(scheduler: ElasticScheduler, request: Request) -> dict[str, list[str]]:
    """List the names of the nodes and the service instances by their state."""
    cluster = access.find_cluster(scheduler, request)
    lists: dict[str, list[str]] = {each: [] for each in TASK_LISTS.values()}
    for name, state in _task_states(cluster):
        lists[TASK_LISTS[state]].append(name)
    return lists


def _task_states(cluster: Cluster) -> list[tuple[str, str]]:
    states = [(node.name, node_state(cluster, node)) for node in cluster.nodes.values()]
    for each in cluster.services():
        started = "running" if each.is_available else "starting" if each.launch else "pending"
        states.append((each.name, started if each.goal == "run" else "stopping"))
    return states


def shut_down(scheduler: ElasticScheduler, request: Request) -> Response:
    """Remove the cluster. The control plane keeps running."""
    # Myriad uses GET, which any web page can make a browser send with its cached credentials.
    if request.method != "POST" and request.headers.get("user-agent", "").startswith("Mozilla"):
        raise HttpError(405, "a browser must use POST for this call")
    remove_cluster(scheduler, request)
    return Response(status_code=200)


def _read_body(request: Request) -> object:
    """Return the JSON body. Myriad also accepts `instances` as a text."""
    body: object = read_json(request)
    count = body.get("instances") if isinstance(body, dict) else None
    if isinstance(body, dict) and isinstance(count, str) and count.isdecimal() and len(count) < 10:
        return body | {"instances": int(count)}
    return body
