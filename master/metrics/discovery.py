"""Prometheus HTTP service discovery of the agents' metrics listeners."""

import re

import msgspec

from master.core.records import Agent
from master.core.state import State
from master.metrics.survey import AGENTS_PER_BATCH, locate
from observability.metrics.pacer import Pacer
from protocol.model.metrics_endpoint import find_metrics_endpoint

PATH = "/discovery/agents"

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
