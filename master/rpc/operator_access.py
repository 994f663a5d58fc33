"""Handles the operator requests that check permissions, issue grants and add audit records."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any, TypeAlias

from master.core.acl.audit import VERSION, AppendAudit
from master.core.acl.listings import check_permissions
from master.core.acl.records import FilePrincipals
from master.core.acl.requirements import GRANT_ACTIONS, Asking, authorize, find_granted_task
from master.core.acl.rights import is_user, rights_of
from master.core.acl.visibility import is_shared, sees_framework
from master.core.events import AuditRecorded
from master.core.machine import Command
from master.core.state import State
from master.rpc.grants import GrantSigner, Permit
from master.rpc.scheduler_tokens import SchedulerTokens
from master.rpc.sessions import Connection
from protocol.codecs.operator import encode_operator_message
from protocol.errors import QuorateError
from protocol.messages.operator import (
    CheckAccess,
    Done,
    Failed,
    IssueGrant,
    IssueSchedulerToken,
    OperatorMessage,
    RecordAudit,
    SchedulerToken,
)
from protocol.model.ids import AgentId, FrameworkId
from protocol.model.reasons import Reason
from protocol.support.decision import Refused
from rlog.admin.handlers import failed
from rlog.apply.replies import Submit, reason_of
from rlog.server.kv_handlers import Query

AccessRequest: TypeAlias = CheckAccess | RecordAudit | IssueGrant | IssueSchedulerToken
# The response or a permit to sign, and the record that must be committed before it is sent.
Result: TypeAlias = tuple[OperatorMessage | Permit | Refused, AuditRecorded | None]


class AccessRequests:
    """Answers from the leader's state, after a read barrier, so that a revocation is immediate."""

    def __init__(
        self,
        submit: Submit[Command],
        query: Query,
        signer: GrantSigner,
        file: FilePrincipals | None,
        wall_ns: Callable[[], int],
    ) -> None:
        self._submit, self._query, self._signer = submit, query, signer
        self._file, self._wall_ns = file, wall_ns
        self._tokens = SchedulerTokens()

    def answer(self, peer: Connection, request: AccessRequest) -> None:
        def decided(result: Result | QuorateError) -> None:
            if isinstance(result, QuorateError):
                self._send(peer, request.call, result)
                return
            reply, record = result
            if record is None:
                self._send(peer, request.call, reply)
            else:
                self._submit(
                    AppendAudit(record),
                    lambda error: self._send(peer, request.call, error or reply),
                )

        self._query(lambda state: self._decide(state, peer.principal, request), decided)

    def _send(self, peer: Connection, call: int, reply: Any) -> None:
        if isinstance(reply, Permit):
            is_encrypted = getattr(peer, "is_encrypted", False)
            reply = self._signer.sign(call, reply, is_encrypted=is_encrypted)
        elif isinstance(reply, Refused):
            reply = Failed(call, *reason_of(reply))
        elif isinstance(reply, QuorateError):
            reply = failed(call, reply)
        peer.send(encode_operator_message(reply))

    def _decide(self, state: State, caller: str, request: AccessRequest) -> Result:
        principal = caller
        if isinstance(request, CheckAccess | RecordAudit) and request.token:
            may_check = rights_of(state.access, caller, self._file).allows("check")
            user = self._tokens.verify(request.token, caller, self._wall_ns(), may_check=may_check)
            if user is None or (self._file and not is_user(state.access, user, self._file)):
                return Failed(request.call, "INVALID_TOKEN", "the token is not valid now"), None
            principal, request = user, replace(request, principal="")
        if refused := authorize(Asking(state, principal, self._file), request):
            return refused, None
        record = None
        reply: OperatorMessage | Permit | Refused
        match request:
            case CheckAccess():
                reply = check_permissions(state.access, request, principal, self._file)
            case IssueSchedulerToken():
                reply = self._issue_token(state, principal, request)
            case RecordAudit():
                name = request.principal[:200] or principal
                # The suffix distinguishes reported changes from those that the masters observed.
                text = f"{request.text[:800]} (reported by {caller})"
                reply = Done(request.call)
                record = AuditRecorded(name, request.action, request.role, text)
                if self._file and not is_user(state.access, name, self._file):
                    return Refused(Reason.UNKNOWN_USER, f"there is no user {name!r}"), None
            case IssueGrant():
                reply = self._permit(state, principal, request)
                record = _record_of(state, request, reply) if isinstance(reply, Permit) else None
        return reply, record if self._file is not None and state.version >= VERSION else None

    def _issue_token(
        self, state: State, user: str, request: IssueSchedulerToken
    ) -> SchedulerToken | Refused:
        rights = rights_of(state.access, user, self._file)
        found = state.frameworks.get(FrameworkId(request.framework_id))
        if not found or not (sees_framework(rights, found) or is_shared(state, found, self._file)):
            text = f"framework {request.framework_id[:140]!r} is not known"
            return Refused(Reason.UNKNOWN_FRAMEWORK, text)
        token = self._tokens.issue(user, found.principal, self._wall_ns())
        return SchedulerToken(request.call, token, is_required=not rights.exemption)

    def _permit(self, state: State, principal: str, request: IssueGrant) -> Permit | Refused:
        action = request.action
        is_for_agent = action == "view" and not request.task_id
        if action not in GRANT_ACTIONS:
            text = f"a grant is for {', '.join(GRANT_ACTIONS)}, not for {action[:40]!r}"
            return Refused(Reason.BAD_NAME, text)
        task = None if is_for_agent else find_granted_task(state, request)
        if task is None and not is_for_agent:
            text = f"task {request.framework_id[:140]}/{request.task_id[:140]} is not known"
            return Refused(Reason.UNKNOWN_TASK, text)
        agent_id = task.agent_id if task else AgentId(request.agent_id)
        agent = state.agents.get(agent_id)
        if agent is None:
            return Refused(Reason.UNKNOWN_AGENT, f"agent {agent_id[:140]!r} is not known")
        roles = () if task else rights_of(state.access, principal, self._file).visible_roles
        return Permit(principal, action, agent.id, agent.address, task, roles)


def _record_of(state: State, request: IssueGrant, permit: Permit) -> AuditRecorded | None:
    """Audit every exec, and the reading of logs unless the caller owns the framework."""
    task = permit.task
    if task is None or permit.action == "view":
        return None
    is_own = state.frameworks[task.framework_id].principal == permit.principal
    if permit.action == "logs" and is_own:
        return None
    verb = "entered" if permit.action == "exec" else "read the files of"
    text = f"{verb} task {task.key} on agent {task.agent_id}"
    text += f": {request.detail}" if request.detail else ""
    return AuditRecorded(permit.principal, permit.action, task.role, text)
