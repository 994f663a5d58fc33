"""Translate FrameworkInfo and the offer constraints of a subscription."""

from typing import Protocol

from master.core.settings import Settings
from protocol.messages.framework import OfferFilter, Revocable, Subscribe
from protocol.messages.values import Constraint, Label
from protocol.model.framework_capabilities import POLLS_OFFERS
from quorate.gateway.mesos.translation.reservations import UNRESERVED
from quorate.gateway.mesos.translation.values import (
    SECOND_NS,
    Message,
    pack,
    read_listed_labels,
    read_seconds,
    unpack,
    write_id,
    write_labels,
)

FAILOVER_MAX_NS = Settings().failover_max_ns
PSEUDOATTRIBUTES = {"HOSTNAME": "hostname", "REGION": "region", "ZONE": "zone"}


class NativeFramework(Protocol):
    """A framework of a listing or of the master's state."""

    @property
    def name(self) -> str: ...
    @property
    def user(self) -> str: ...
    @property
    def hostname(self) -> str: ...
    @property
    def principal(self) -> str: ...
    @property
    def roles(self) -> tuple[str, ...]: ...
    @property
    def failover_timeout_ns(self) -> int: ...
    @property
    def labels(self) -> tuple[Label, ...]: ...
    @property
    def web_url(self) -> str: ...
    @property
    def opaque(self) -> bytes: ...


def read_capabilities(info: Message) -> tuple[str, ...]:
    named = (each.get("type", "UNKNOWN") for each in info.get("capabilities", ()))
    return tuple(name for name in dict.fromkeys(named) if name != "UNKNOWN")


def read_roles(info: Message) -> tuple[str, ...]:
    """Return a framework's roles. Only a MULTI_ROLE framework can have none."""
    if "MULTI_ROLE" in read_capabilities(info):
        if info.get("role", UNRESERVED) != UNRESERVED:
            raise ValueError("a MULTI_ROLE framework must set 'roles' and not 'role'")
        return tuple(dict.fromkeys(info.get("roles", ())))
    if info.get("roles"):
        raise ValueError("'roles' needs the capability MULTI_ROLE")
    return (info.get("role") or UNRESERVED,)


def read_framework(info: Message, offer_constraints: Message | None = None) -> Subscribe:
    """Return the native subscription, without a call number, an id and a token."""
    capabilities, web_url = read_capabilities(info), info.get("webui_url", "")
    takes_revocable = "REVOCABLE_RESOURCES" in capabilities
    return Subscribe(
        name=info.get("name", ""),
        user=info.get("user", ""),
        hostname=info.get("hostname", ""),
        roles=read_roles(info) or (UNRESERVED,),
        failover_timeout_ns=read_seconds(info.get("failover_timeout", 0), FAILOVER_MAX_NS),
        labels=read_listed_labels(info),
        filters=_read_offer_constraints(offer_constraints or {}),
        takes_inverse=True,
        revocable=Revocable.TAKEN if takes_revocable else Revocable.REFUSED,
        is_region_aware="REGION_AWARE" in capabilities,
        capabilities=(*capabilities, POLLS_OFFERS),
        web_url=web_url if web_url.startswith(("http://", "https://")) else "",
        opaque=pack({name: value for name, value in info.items() if name != "id"}),
    )


def write_framework_info(framework_id: str, framework: NativeFramework) -> Message:
    """Return the FrameworkInfo that a Mesos framework sent, or an equivalent for a native one."""
    info = unpack(framework.opaque)
    if "name" not in info:
        info = {
            "name": framework.name,
            "roles": list(framework.roles),
            "capabilities": [{"type": "MULTI_ROLE"}, {"type": "PARTITION_AWARE"}],
            "failover_timeout": framework.failover_timeout_ns / SECOND_NS,
            "checkpoint": True,
            **({"webui_url": framework.web_url} if framework.web_url else {}),
            **write_labels(framework.labels),
        }
    defaults = {"user": framework.user, "hostname": framework.hostname}
    principal = {"principal": framework.principal} if framework.principal else {}
    return defaults | principal | info | {"id": write_id(framework_id)}


def _read_offer_constraints(constraints: Message) -> tuple[OfferFilter, ...]:
    return tuple(
        OfferFilter(role, tuple(map(_read_constraint, group.get("attribute_constraints", ()))))
        for role, of_role in constraints.get("role_constraints", {}).items()
        for group in of_role.get("groups", ())
    )


def _read_constraint(constraint: Message) -> Constraint:
    selector, predicate = constraint.get("selector", {}), constraint.get("predicate", {})
    pseudoattribute = PSEUDOATTRIBUTES.get(selector.get("pseudoattribute_type", ""), "")
    attribute = selector.get("attribute_name") or pseudoattribute
    if not attribute or len(predicate) != 1:
        raise ValueError("an offer constraint needs one selector and one predicate")
    ((kind, operand),) = predicate.items()
    return Constraint(
        attribute,
        values=(operand.get("value", ""),) if kind.endswith("equals") else (),
        is_negated="not_" in kind,
        pattern=operand.get("regex", ""),
    )
