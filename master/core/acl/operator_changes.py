"""Authorizes an operator's change, adds its audit record and hides other teams in its response."""

from collections.abc import Callable
from dataclasses import replace

from master.core.acl import audit
from master.core.acl.requirements import Asking, authorize, required_for
from master.core.acl.rights import rights_of
from master.core.acl.visibility import hide_references
from master.core.decision_builder import OperatorReply, Outcome
from master.core.events import AuditRecorded
from protocol.messages.operator import Permission, RotateUser
from protocol.model.operator_calls import AccessChange, SecretChange
from protocol.support.decision import Refused


def decide_authorized(asking: Asking, request: object, decide: Callable[[], Outcome]) -> Outcome:
    """Decide the change if the caller may make the request. Refuses: PERMISSION_DENIED."""
    outcome = authorize(asking, request) or decide()
    if isinstance(outcome, Refused):
        return _hide_in(asking, outcome)
    if isinstance(outcome.reply, OperatorReply):
        outcome = replace(outcome, reply=OperatorReply(_hide(asking, outcome.reply.text)))
    # These changes themselves raise the log to a version with an audit trail.
    is_sensitive = isinstance(request, AccessChange | SecretChange)
    is_audited = asking.state.version >= audit.VERSION or is_sensitive
    if not outcome.events or not is_audited:
        return outcome
    if is_sensitive and isinstance(outcome.reply, OperatorReply):
        text = outcome.reply.text.partition("; ")[0]
    else:
        text = audit.describe_request(request)
    is_rotation = isinstance(request, RotateUser)  # Rotating one's own secret needs no permission.
    used = Permission("users") if is_rotation else next(required_for(asking, request))
    record = audit.bounded(AuditRecorded(asking.principal, used.action, used.role, text))
    return replace(outcome, events=(*outcome.events, record))


def _hide_in(asking: Asking, refused: Refused) -> Refused:
    return replace(refused, text=_hide(asking, refused.text))


def plan_authorized(asking: Asking, request: object, plan: Callable[[], object]) -> object:
    """Return the result of a dry run, which needs the same permissions as the change."""
    outcome = authorize(asking, request) or plan()
    if isinstance(outcome, OperatorReply):
        return OperatorReply(_hide(asking, outcome.text))
    return _hide_in(asking, outcome) if isinstance(outcome, Refused) else outcome


def _hide(asking: Asking, text: str) -> str:
    rights = rights_of(asking.state.access, asking.principal, asking.file)
    return hide_references(asking.state, rights, text)
