"""Reduces lists and explanations to the records that one principal may see."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any

from master.core.acl.records import FilePrincipals
from master.core.acl.requirements import role_of_volume
from master.core.acl.rights import Rights
from master.core.acl.visibility import (
    HIDDEN,
    hide_references,
    is_shared,
    sees_framework,
    sees_whole_framework,
    show_description,
)
from master.core.records import Framework
from master.core.state import State, charge
from master.core.views.listings import Amounts
from protocol.messages import operator as wire
from protocol.messages.operator import Finding, FrameworkView, TaskView
from protocol.model.ids import FrameworkId, task_key
from protocol.model.operator_calls import List
from protocol.resources import Resources


def selector_for(
    state: State, request: List, rights: Rights, file: FilePrincipals | None
) -> Callable[[Any], bool] | None:
    """Return the test for the records of a list, or None if the principal may see them all."""
    if rights.sees_all:
        return None
    match request:
        case wire.ListAgents() | wire.ListWindows():
            return None
        case wire.ListFrameworks():
            return lambda each: sees_framework(rights, each) or is_shared(state, each, file)
        case wire.ListTasks() | wire.ListOffers():
            seen: dict[str, bool] = {}  # A cluster has far fewer roles than tasks.
            return lambda each: _cached(seen, each.role, rights)
        case wire.ListRoles() | wire.ListQuotas() | wire.ListPolicies():
            return rights.sees
        case wire.ListReservations():
            return lambda found: rights.sees(found[1].role)
        case wire.ListVolumes():
            return lambda found: rights.sees(role_of_volume(found[0], found[1].id))
        case wire.ListBookings():
            return lambda name: rights.sees(state.bookings[name].role)
        case wire.ListOperations():
            return lambda each: sees_whole_framework(rights, state.frameworks[each.framework_id])


def show_views(state: State, rights: Rights, views: Sequence[Any]) -> Sequence[Any]:
    """Hide the parts of the selected tasks and frameworks that the principal may not see."""
    if rights.exemption or not views:
        return views
    if isinstance(views[0], TaskView):
        return [
            replace(each, description=show_description(rights, each.role, each.description))
            for each in views
        ]
    if isinstance(views[0], FrameworkView):
        return [_show_framework(state, rights, each) for each in views]
    return views


def show_findings(
    state: State, rights: Rights, question: wire.Explain, findings: Sequence[Finding]
) -> Sequence[Finding]:
    """Drop the findings about other roles, and hide the names of competitors."""
    if rights.sees_all:
        return findings
    framework = state.frameworks.get(FrameworkId(question.framework_id))
    if framework is not None and not question.task_id and framework.principal != rights.principal:
        findings = [each for each in findings if _concerns(rights, framework, each)]
    return [
        replace(
            each,
            text=hide_references(state, rights, each.text),
            examples=tuple(
                role if each.reason != "TURN" or rights.sees(role) else HIDDEN
                for role in each.examples
            ),
        )
        for each in findings
    ]


def _concerns(rights: Rights, framework: Framework, finding: Finding) -> bool:
    """Return whether a finding is about the framework, a visible role or that role's ancestor."""
    about = finding.about
    if about == framework.id or rights.sees(about):
        return True
    is_above = any(role.startswith(f"{about}/") and rights.sees(role) for role in framework.roles)
    return is_above and finding.reason in ("LIMIT", "LIMIT_REACHED")


def _cached(seen: dict[str, bool], role: str, rights: Rights) -> bool:
    if role not in seen:
        seen[role] = rights.sees(role)
    return seen[role]


def _show_framework(state: State, rights: Rights, view: FrameworkView) -> FrameworkView:
    """Limit the roles and the totals of a framework that several teams share."""
    framework = state.frameworks[FrameworkId(view.framework_id)]
    if sees_whole_framework(rights, framework):
        return view
    seen: dict[str, bool] = {}
    tasks = (state.tasks[task_key(framework.id, task_id)] for task_id in framework.tasks)
    offers = (state.soft.offers[n] for n in state.soft.offers_by_framework.get(framework.id, ()))
    return replace(
        view,
        roles=tuple(filter(rights.sees, view.roles)),
        opaque=b"",  # It may name the other roles.
        tasks=sum(not each.is_ended and _cached(seen, each.role, rights) for each in tasks),
        offers=sum(_cached(seen, each.role, rights) for each in offers),
        allocated=_sum_visible(rights, framework.allocated.items()),
        borrowed=_sum_visible(rights, framework.borrowed.items()),
    )


def _sum_visible(rights: Rights, by_role: Iterable[tuple[str, Amounts]]) -> Resources:
    total: Amounts = {}
    for role, amounts in by_role:
        if rights.sees(role):
            charge(total, amounts)
    return Resources(total)
