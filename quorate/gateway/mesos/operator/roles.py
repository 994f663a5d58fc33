"""Roles, weights and quotas. The functions that change something take their call's arguments."""

import math
from collections.abc import Mapping

from master.core.views.listings import view_roles
from protocol.messages.operator import Done, RoleQuota, SetQuota, SetWeight
from protocol.messages.values import Quantity
from protocol.model.quantities import listed_quantities
from protocol.resources import Resources
from quorate.gateway.call import Call, Json
from quorate.gateway.mesos.operator.listing import Listing
from quorate.gateway.mesos.translation.resources import (
    read_amount,
    read_resources,
    write_amount,
    write_resources,
)
from quorate.gateway.mesos.translation.values import write_id
from schedulers.sdk.http.errors import HttpError

WEIGHT_MAX = 1e6


def frameworks_by_role(listing: Listing) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for framework in listing.frameworks():
        for role in () if framework.is_removed else framework.roles:
            found.setdefault(role, []).append(framework.id)
    return found


def get_roles(listing: Listing) -> Json:
    frameworks, roles = frameworks_by_role(listing), []
    for view in view_roles(listing.state):
        if listing.sees(view.role):
            lists = {
                "frameworks": list(map(write_id, frameworks.get(view.role, ()))),
                "resources": write_resources(view.allocated),
            }
            role = {"name": view.role, "weight": view.weight_milli / 1000}
            roles.append(role | {name: each for name, each in lists.items() if each})
    return {"roles": roles} if roles else {}


def get_weights(listing: Listing) -> Json:
    weights = sorted(listing.state.weights.items())
    infos = [{"role": role, "weight": each / 1000} for role, each in weights if listing.sees(role)]
    return {"weight_infos": infos} if infos else {}


def get_quota(listing: Listing) -> Json:
    infos, configs = [], []
    for role, quota in sorted(listing.state.quotas.items()):
        if listing.sees(role):
            guarantee = write_resources(Resources(quota.guarantee))
            infos.append({"role": role} | ({"guarantee": guarantee} if guarantee else {}))
            bounds = {"guarantees": quota.guarantee, "limits": quota.limit}
            configs.append({"role": role} | {k: _write_map(v) for k, v in bounds.items() if v})
    return {"status": {"infos": infos, "configs": configs} if infos else {}}


async def update_weights(call: Call, arguments: Json) -> None:
    """Set the weights, after checking all of them with dry runs."""
    weights = {}
    for info in arguments.get("weight_infos", ()):
        role, weight = info.get("role", "").strip(), info["weight"]
        if math.isnan(weight) or not 0.001 <= weight <= WEIGHT_MAX:
            text = f"the weight of role {role!r} is {weight}; expected 0.001 to {WEIGHT_MAX:.0f}"
            raise HttpError(400, text)
        weights[role] = round(weight * 1000)
    for is_plan in (True, False):
        for role, weight_milli in weights.items():
            await call.ask_leader(
                SetWeight(role=role, weight_milli=weight_milli, plan=is_plan), Done
            )


async def update_quota(call: Call, arguments: Json) -> None:
    """Set the quotas of several roles atomically."""
    quotas = [
        RoleQuota(each["role"], _read_map(each, "guarantees"), _read_map(each, "limits"))
        for each in arguments.get("quota_configs", ())
    ]
    if len({each.role for each in quotas}) < len(quotas):
        raise HttpError(400, "quota_configs lists a role more than once")
    if quotas:
        first, force = quotas[0], arguments.get("force", False)
        request = SetQuota(
            role=first.role,
            guarantee=first.guarantee,
            limit=first.limit,
            force=force,
            others=tuple(quotas[1:]),
        )
        await call.ask_leader(request, Done)


async def set_quota(call: Call, arguments: Json) -> None:
    """Set a role's first quota. As in Mesos, the guarantee is also the limit."""
    request = arguments["quota_request"]
    role, resources = request.get("role", ""), read_resources(request.get("guarantee", ()))
    if not resources or resources.ranges or resources.sets:
        raise HttpError(400, "the guarantee must list scalar resources, and no others")
    if role in call.gateway.mirror.state.quotas and call.rights.sees(role):
        raise HttpError(400, f"role {role} already has a quota; remove it, or use UPDATE_QUOTA")
    amounts, force = listed_quantities(resources.scalars), request.get("force", False)
    await call.ask_leader(SetQuota(role=role, guarantee=amounts, limit=amounts, force=force), Done)


async def remove_quota(call: Call, arguments: Json) -> None:
    role = arguments["role"]
    if role not in call.gateway.mirror.state.quotas and call.rights.sees(role):
        raise HttpError(400, f"role {role!r} has no quota")
    await call.ask_leader(SetQuota(role=role), Done)


def _read_map(config: Json, field: str) -> tuple[Quantity, ...]:
    scalars = config.get(field, {}).items()
    return listed_quantities({name: read_amount(name, each["value"]) for name, each in scalars})


def _write_map(amounts: Mapping[str, int]) -> Json:
    return {name: {"value": write_amount(name, amount)} for name, amount in amounts.items()}
