"""Prometheus HTTP service discovery of the metrics listeners of agents and schedulers."""

import re
from itertools import islice

import msgspec

from master.core.acl.records import FilePrincipals
from master.core.acl.rights import rights_of
from master.core.records import Agent
from master.core.state import State
from master.metrics.survey import AGENTS_PER_BATCH, locate
from observability.metrics.pacer import Pacer
from protocol.model.metrics_endpoint import find_metrics_endpoint
from protocol.model.scheduler_labels import METRICS_KEY_PREFIX, has_expired

PATH = "/discovery/agents"
SCHEDULERS_PATH = "/discovery/schedulers"
REPLICAS_MAX = 100  # of one scheduler

_NOT_IN_LABEL_NAME = re.compile(r"[^a-zA-Z0-9_]")


async def list_targets(state: State, cluster: str, zone_attribute: str) -> bytes:
    """Return a JSON list with one target group for each agent that serves metrics.

    An unreachable agent stays in the list until it is removed, so that its `up` series shows 0.
    """
    parts = []
    async for agents in Pacer().batches(list(state.agents.values()), AGENTS_PER_BATCH):
        groups = (_describe(agent, cluster, zone_attribute) for agent in agents)
        parts += [msgspec.json.encode(group) for group in groups if group]
    return b"[%b]\n" % b",".join(parts)


def list_scheduler_targets(
    state: State, cluster: str, file: FilePrincipals | None, now_s: float
) -> bytes:
    """Return a JSON list with one target group for each replica that has published its metrics.

    Only a principal with the permission `check` counts, because any user who can register a
    framework could otherwise make Prometheus scrape any address.
    """
    groups = []
    for name, owner in sorted(
        {(each.name, each.principal) for each in state.frameworks.values() if not each.is_removed}
    ):
        space = state.spaces.by_name.get(name)
        if (
            not space
            or space.owner != owner
            or not rights_of(state.access, owner, file).allows("check")
        ):
            continue
        keys = (
            key
            for key, item in space.items.items()
            if key.startswith(METRICS_KEY_PREFIX) and not has_expired(item.value, now_s)
        )
        for key in islice(keys, REPLICAS_MAX):
            scheme, _, address = key.removeprefix(METRICS_KEY_PREFIX).partition("://")
            labels = {"__scheme__": scheme, "__meta_quorate_cluster": cluster}
            labels["__meta_quorate_scheduler"] = name
            if scheme in ("http", "https"):
                groups.append({"targets": [address], "labels": labels})
    return msgspec.json.encode(groups) + b"\n"


def _describe(agent: Agent, cluster: str, zone_attribute: str) -> dict[str, object] | None:
    endpoint = find_metrics_endpoint(agent.isolation, agent.address)
    if endpoint is None:
        return None
    scheme, address = endpoint
    zone, rack = locate(agent, zone_attribute)
    labels = {"agent": agent.id, "hostname": agent.hostname, "zone": zone, "rack": rack}
    labels |= {"__scheme__": scheme, "__meta_quorate_cluster": cluster}
    for each in agent.attributes:
        labels[f"__meta_quorate_attribute_{_NOT_IN_LABEL_NAME.sub('_', each.name)}"] = each.value
    return {"targets": [address], "labels": {name: text for name, text in labels.items() if text}}
