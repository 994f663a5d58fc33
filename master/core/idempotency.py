"""Applies each operator change at most once per token, and logs the operator's name with it."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from master.core.acl import audit
from master.core.acl.operator_changes import decide_authorized
from master.core.acl.records import FilePrincipals
from master.core.acl.requirements import Asking
from master.core.decision_builder import OperatorReply, Outcome
from master.core.events import ChangeAnswered
from master.core.records import Answer, remember
from master.core.state import State
from protocol.model.bounds import check_texts
from protocol.model.ids import check_id
from protocol.model.operator_calls import AccessChange, SecretChange
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused


@dataclass(frozen=True, slots=True)
class ChangeOnce:
    """An operator's command with an idempotency token. The token is unique, or empty."""

    token: str
    change: Any  # Any other command of the state machine.
    by: str = ""
    # The operator's request, from which the required permissions follow.
    request: object = field(default=None, compare=False)


def decide_once(
    state: State,
    command: ChangeOnce,
    decide: Callable[[Any], Outcome],
    file: FilePrincipals | None = None,
) -> Outcome:
    """Return the stored response for a known token. Otherwise decide the command.

    A command without events is not recorded, so a retry decides it again. `file` is None if
    authentication is disabled; otherwise `command.by` is a principal, and the rules apply.

    Refuses: BAD_ID, PERMISSION_DENIED, and the refusals of the command.
    """
    if command.token and (error := check_id(command.token)):
        return Refused(Reason.BAD_ID, f"token {command.token[:140]!r}: {error}")
    if refused := check_texts((("operator", command.by),)):
        return refused
    token, raises_version = command.token, isinstance(command.request, AccessChange | SecretChange)
    if token and file is not None and (state.version >= audit.VERSION or raises_version):
        token = f"{command.by}/{token}"  # One principal must not receive another's response.
    if known := state.answers.get(token):
        return Decision(reply=OperatorReply(known.text))
    if file is None:
        outcome = decide(command.change)
    else:
        asking = Asking(state, command.by, file)
        outcome = decide_authorized(asking, command.request, lambda: decide(command.change))
    if isinstance(outcome, Refused) or not outcome.events:
        return outcome
    text = outcome.reply.text if isinstance(outcome.reply, OperatorReply) else ""
    answered = ChangeAnswered(token, text, command.by)
    return replace(outcome, events=(*outcome.events, answered))


def apply_change_answered(state: State, event: ChangeAnswered) -> None:
    if event.token:
        remember(state.answers, event.token, Answer(event.text, state.now_ns))
