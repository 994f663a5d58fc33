"""Applies the rules to the operator requests about the log, which bypass the state machine."""

from collections.abc import Callable, Sequence
from typing import Any

from master.core.acl.audit import VERSION, AppendAudit, describe_request
from master.core.acl.event_filter import show_event
from master.core.acl.requirements import Asking, authorize
from master.core.acl.rights import file_principals, rights_of
from master.core.events import AuditRecorded
from master.core.machine import Command
from master.core.state import State
from protocol.credentials import Credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import Failed, ReadEntries
from rlog.admin.handlers import Copier, LogRequest, LogRequestHandler, MemberChange, Send
from rlog.admin.log_tail import Caller
from rlog.admin.private_values import Codec, PrivateCopier
from rlog.apply.replies import Submit, reason_of


class FilteredCopier(PrivateCopier):
    """A `Copier` that also drops the events that the rules hide from the reader."""

    def __init__(
        self, copier: Copier, codec: Codec, state: Callable[[], State], credentials: Credentials
    ) -> None:
        super().__init__(copier, codec, lambda: state().spaces, credentials, LinkRole.FRAMEWORK)
        self._state, self._file = state, file_principals(credentials)

    def _is_tenant(self, principal: str) -> bool:
        """For a principal under the rules, the action `backup` alone decides about full copies."""
        rights = rights_of(self._state().access, principal, self._file)
        return bool(rights.exemption) and super()._is_tenant(principal)

    def _show_events(
        self, events: Sequence[Any], request: ReadEntries, principal: str
    ) -> list[Any]:
        shown = super()._show_events(events, request, principal)
        if not request.hides_values:
            return shown
        state = self._state()
        rights = rights_of(state.access, principal, self._file)
        return [it for each in shown if (it := show_event(state, rights, each)) is not None]


class GuardedLogRequests:
    """Checks each request against this master's applied state, and audits membership changes."""

    def __init__(
        self,
        handler: LogRequestHandler,
        state: Callable[[], State],
        submit: Submit[Command],
        credentials: Credentials,
    ) -> None:
        self._handler, self._state, self._submit = handler, state, submit
        self._file = file_principals(credentials)

    def answer(self, request: LogRequest, caller: Caller, send: Send) -> None:
        state = self._state()
        if refused := authorize(Asking(state, caller.principal, self._file), request):
            send(Failed(request.call, *reason_of(refused)))
            return
        is_change = isinstance(request, MemberChange) and not getattr(request, "plan", False)
        if not is_change or self._file is None or state.version < VERSION:
            self._handler.answer(request, caller, send)
            return
        # The record comes first, because the change can end this master's leadership.
        text = f"requested: {describe_request(request)}"
        record = AuditRecorded(caller.principal, "membership", "", text)
        self._submit(AppendAudit(record), lambda _: self._handler.answer(request, caller, send))

    def forget(self, caller: Caller) -> None:
        self._handler.forget(caller)
