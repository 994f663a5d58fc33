"""The handlers that create, show, resize and remove clusters."""

from typing import Any

import msgspec
from msgspec.structs import replace

from schedulers.differences import planned_change
from schedulers.elastic.adapters.adapter import Adapter
from schedulers.elastic.api import access
from schedulers.elastic.api.checks import check_cluster, check_node, check_server
from schedulers.elastic.api.views import Json, view_cluster, view_definition
from schedulers.elastic.cluster import member_bytes_of
from schedulers.elastic.definition import Definition, Section, require_profile
from schedulers.elastic.records import ClusterRecord
from schedulers.elastic.scheduler import ElasticScheduler
from schedulers.elastic.validation import read_definition
from schedulers.sdk import stored_size
from schedulers.sdk.http import HttpError, Request, Response, json_response, read_json
from schedulers.sdk.http.redaction import HIDDEN
from schedulers.sdk.room import INSTANCE_BYTES

CLUSTERS_MAX = 100  # of one role; each is polled every second
DEFINITION_BYTES_MAX = 64 << 10  # the spec of each node repeats most of it
FIXED_FIELDS = ("kind", "home", "image", "user", "role")


class ResizeRequest(Section, frozen=True):
    """The body of a request to resize a node."""

    profile: str


def list_clusters(scheduler: ElasticScheduler, request: Request) -> list[Json]:
    """List the clusters that the caller may view."""
    return [view_cluster(each) for each in access.visible_clusters(scheduler, request)]


def get_cluster(scheduler: ElasticScheduler, request: Request) -> Json:
    """Show one cluster with its definition."""
    cluster = access.find_cluster(scheduler, request)
    return view_cluster(cluster) | {"definition": view_definition(cluster, request.state.caller)}


def get_client_files(scheduler: ElasticScheduler, request: Request) -> dict[str, str]:
    """Return the configuration files of clients. They can repeat the cluster's settings."""
    cluster = access.find_cluster(scheduler, request)
    access.require(request, "run", cluster.record)
    if not cluster.is_ready:
        raise HttpError(409, f"{cluster.name} is not running yet; see `quorate elastic status`")
    cluster.find_head()
    return dict(cluster.adapter.client_files())


async def create_cluster(scheduler: ElasticScheduler, request: Request) -> Response:
    """Create a cluster, or change the definition of one. Running tasks are not restarted."""
    record, known, adapter = await _admit(scheduler, request)
    change = _plan(record, known)["change"]
    scheduler.put(record, adapter)
    cluster = scheduler.clusters[record.definition.name]
    access.audit(request, "run", cluster, change)
    return json_response(view_cluster(cluster) | {"change": change}, 200 if known else 201)


async def plan_cluster(scheduler: ElasticScheduler, request: Request) -> Json:
    """Check a request for `create_cluster`, and return its effect."""
    record, known, _ = await _admit(scheduler, request)
    return {"changes": [_plan(record, known)]}


def _plan(record: ClusterRecord, known: ClusterRecord | None) -> Json:
    new = record.definition
    planned = planned_change(new.name, record.role, known.definition if known else None, new)
    for each in planned["fields"]:
        if each["path"] == "/settings/token":
            each |= {"from": HIDDEN, "to": HIDDEN}
    return planned


async def _admit(
    scheduler: ElasticScheduler, request: Request
) -> tuple[ClusterRecord, ClusterRecord | None, Adapter[Any]]:
    """Return the requested record, the one that it replaces, and its adapter. Raises: HttpError."""
    if len(request.state.body) > DEFINITION_BYTES_MAX:
        raise HttpError(413, f"a definition has at most {DEFINITION_BYTES_MAX >> 10} KiB")
    definition = read_definition(read_json(request))
    await scheduler.agents.refresh()
    existing = scheduler.clusters.get(definition.name)
    role = definition.role or (existing.record.role if existing else scheduler.term.roles.default)
    scheduler.term.roles.require(role)
    roles = scheduler.term.framework.roles
    record = ClusterRecord(definition, role, scheduler.now())
    adapter = scheduler.adapter_for(definition)
    if record.role in roles:
        access.require(request, "run", record)
    check_cluster(record, adapter, roles, scheduler.agents.hosts)
    known = _find_changeable(scheduler, request, definition)
    if known and adapter.is_single_use and known.definition.settings != definition.settings:
        # A wrong token must not replace one that works, because the API cannot show the old one.
        await check_server(adapter)
        known = _find_changeable(scheduler, request, definition)  # It can change during the check.
    if known is None:
        if sum(each.record.role == role for each in scheduler.clusters.values()) >= CLUSTERS_MAX:
            raise HttpError(409, f"the role {role} has {CLUSTERS_MAX} clusters; remove one")
    else:
        record = replace(known, definition=definition, not_before=0)
    _require_room(scheduler, record, known)
    return record, known, adapter


def _require_room(
    scheduler: ElasticScheduler, record: ClusterRecord, known: ClusterRecord | None
) -> None:
    """Raises: StoreFullError unless the cluster fits with its head and its minimum of nodes."""

    def size_of(cluster: ClusterRecord) -> int:
        nodes_bytes = cluster.definition.scaling.min_nodes * member_bytes_of(cluster.definition)
        # The spec of the head repeats most of the definition.
        return 2 * stored_size(cluster) + INSTANCE_BYTES + nodes_bytes

    if (added := size_of(record) - (size_of(known) if known else 0)) > 0:
        clusters = (each for each in scheduler.clusters.values() if not each.record.is_removed)
        added += sum(each.promised_bytes for each in clusters if each.record.role == record.role)
    scheduler.store.require_room({record.role: added})


def _find_changeable(
    scheduler: ElasticScheduler, request: Request, new: Definition
) -> ClusterRecord | None:
    """Return the record that `new` replaces, if any. Raises: HttpError if it may not do so."""
    if new.name not in scheduler.clusters:
        return None
    old = scheduler.clusters[new.name].record
    access.require(request, "run", old)
    if old.is_removed:
        raise HttpError(409, f"the cluster {new.name} is being removed; try again once it is gone")
    before, after = msgspec.structs.asdict(old.definition), msgspec.structs.asdict(new)
    before["role"], after["role"] = old.role, new.role or old.role
    for field in FIXED_FIELDS:
        if before[field] != after[field]:
            text = f"this field cannot change; run `quorate elastic remove {new.name}` first"
            raise HttpError(409, text, field=field)
    return old


def remove_cluster(scheduler: ElasticScheduler, request: Request) -> Response:
    """Kill all tasks of a cluster, and forget it once they have ended."""
    cluster = access.find_cluster(scheduler, request)
    access.require(request, "kill", cluster.record)
    cluster.update(is_removed=True)
    cluster.reconcile()
    access.audit(request, "kill", cluster, "removed")
    return Response(status_code=202)


def resize_node(scheduler: ElasticScheduler, request: Request) -> Response:
    """Fix a node at a profile. A node that cannot be resized in place is drained and replaced."""
    cluster, name = access.cluster_to_change(scheduler, request, "run"), request.path_params["node"]
    body: ResizeRequest = read_json(request, ResizeRequest)
    profile, definition = body.profile, cluster.record.definition
    size, node = require_profile(definition, profile), cluster.nodes.get(name)
    if node is None or not node.stays:
        text = f"{cluster.name} has no active node {name!r}; `quorate elastic status` lists them"
        raise HttpError(404, text)
    hosts, launch = scheduler.agents.hosts, cluster.nodes.launch_of(name)
    if hosts and launch and cluster.adapter.can_resize:
        hosts = [each for each in hosts if each.agent_id == launch.agent_id]
    check_node(definition, cluster.adapter, size, hosts, node.constraints)
    if cluster.adapter.can_resize or size == node.size:
        cluster.nodes.update(name, profile=profile, size=size, is_manual=True, is_fixed=True)
    else:
        cluster.require_room(1)
        cluster.drain(name)
        name = cluster.nodes.add(profile, size, is_manual=True, constraints=node.constraints)
    access.audit(request, "run", cluster, f"resized {node.name} to {profile}")
    return json_response({"nodes": [name]}, 202)
