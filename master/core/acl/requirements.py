"""The permissions that each operator request needs.

A request without an entry in `REQUIREMENTS` needs every permission. If a request's target does not
exist, the action is needed in some role, and the command itself then refuses.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypeAlias, get_args

from master.core.acl.records import FilePrincipals
from master.core.acl.rights import ANY_RULE, branches_of, is_user, rights_of
from master.core.acl.visibility import is_shared, roles_of, sees_framework
from master.core.records import Agent, Task
from master.core.state import State
from master.core.views.explain_task import find_launch
from protocol.messages import operator as wire
from protocol.messages.operator import Permission
from protocol.model.access import ACTIONS, ANY_ROLE, JOIN_PREFIX
from protocol.model.ids import AgentId, FrameworkId, TaskId, task_key
from protocol.model.operator_calls import DrainStateChange, List
from protocol.model.reasons import Reason
from protocol.support.decision import Refused
from protocol.support.records import record

GRANT_ACTIONS = ("logs", "exec", "view")


@record
class Asking:
    """The context of a request: the state, the caller and the master's credentials file."""

    state: State
    principal: str
    file: FilePrincipals | None


Requirement: TypeAlias = Callable[[Asking, Any], Iterable[Permission]]


def authorize(asking: Asking, request: object) -> Refused | None:
    """Return a refusal unless the caller may make the operator request."""
    principal, access = asking.principal, asking.state.access
    rights = rights_of(access, principal, asking.file)
    if not rights.exemption and not is_user(access, principal, asking.file):
        if not principal.startswith(JOIN_PREFIX):
            return Refused(Reason.PERMISSION_DENIED, f"principal {principal} is not a known user")
        if not isinstance(request, wire.JoinAgent):
            return Refused(Reason.PERMISSION_DENIED, "a join token can only add an agent")
        return None
    return rights.require_all(required_for(asking, request))


def required_for(asking: Asking, request: object) -> Iterator[Permission]:
    """Yield the permissions that the request needs. The first one describes it best."""
    requirement = REQUIREMENTS.get(type(request))
    yield from requirement(asking, request) if requirement else map(Permission, ACTIONS)


def find_granted_task(state: State, request: wire.IssueGrant) -> Task | None:
    """Return the newest launch of the task, on the request's agent if it names one."""
    framework = state.frameworks.get(FrameworkId(request.framework_id))
    if framework is None:
        return None
    live = state.tasks.get(task_key(framework.id, request.task_id))
    launches = filter(None, (live, framework.history.get(TaskId(request.task_id))))
    return next((each for each in launches if request.agent_id in ("", each.agent_id)), None)


def _always(*permissions: Permission) -> Requirement:
    return lambda asking, request: permissions


def _on_task(action: str) -> Requirement:
    def required(asking: Asking, request: Any) -> Iterator[Permission]:
        task = find_launch(asking.state, request.framework_id, request.task_id)
        yield Permission(action, task.role if task else ANY_ROLE)

    return required


def _unless_own(action: str, field: str) -> Requirement:
    """Require an action unless the request's `field` names the caller."""

    def required(asking: Asking, request: object) -> Iterator[Permission]:
        if getattr(request, field) != asking.principal:
            yield Permission(action)

    return required


def _remove_framework(asking: Asking, request: wire.RemoveFramework) -> Iterator[Permission]:
    framework = asking.state.frameworks.get(FrameworkId(request.framework_id))
    if framework is None:
        yield Permission("kill", ANY_ROLE)
        return
    yield from (Permission("kill", role) for role in roles_of(framework))
    if framework.principal != asking.principal and is_shared(asking.state, framework, asking.file):
        yield Permission("kill")  # Other teams depend on it, whichever roles it has at present.


def _set_quota(asking: Asking, request: wire.SetQuota) -> Iterator[Permission]:
    quotas = asking.state.quotas
    changes = (wire.RoleQuota(request.role, request.guarantee), *request.others)
    yield from (Permission("quota", each.role) for each in changes)
    for each in changes:
        # A guarantee that no ancestor's guarantee bounds is taken from the rest of the cluster.
        branches = branches_of(each.role)
        bounded = {name for up in branches[:-1] if up in quotas for name in quotas[up].guarantee}
        if any(quantity.name not in bounded for quantity in each.guarantee):
            yield Permission("quota", branches[0])
    if request.force:
        yield Permission("quota")


def _set_policy(asking: Asking, request: wire.SetPolicy) -> Iterator[Permission]:
    yield Permission("weight", request.role)
    if request.is_open or request.reclaims:  # These bypass the offer order or preempt other roles.
        yield Permission("weight")


def _agent_of(asking: Asking, agent_id: str) -> Agent | None:
    return asking.state.agents.get(AgentId(agent_id))


def role_of_reservation(agent: Agent | None, name: str) -> str:
    """Return the role of an agent's reservation, or `ANY_ROLE` if there is no such reservation."""
    known = agent.reservations.get(name) if agent else None
    return known.role if known else ANY_ROLE


def role_of_volume(agent: Agent | None, name: str) -> str:
    """Return the role of an agent's volume, or `ANY_ROLE` if there is no such volume."""
    known = agent.volumes.get(name) if agent else None
    return role_of_reservation(agent, known.reservation) if known else ANY_ROLE


def _reserve(asking: Asking, request: wire.ReserveByOperator) -> Iterator[Permission]:
    yield Permission("reserve", request.role)
    agent = _agent_of(asking, request.agent_id)
    for name in filter(None, (request.source, request.reservation)):
        yield Permission("reserve", role_of_reservation(agent, name))
    if request.force:
        yield Permission("reserve")


def _unreserve(asking: Asking, request: wire.UnreserveByOperator) -> Iterator[Permission]:
    agent = _agent_of(asking, request.agent_id)
    yield Permission("reserve", role_of_reservation(agent, request.reservation))


def _change_volume(asking: Asking, request: wire.ChangeVolume) -> Iterator[Permission]:
    agent = _agent_of(asking, request.agent_id)
    if request.verb == "create":
        yield Permission("volume", role_of_reservation(agent, request.reservation))
    else:
        yield Permission("volume", role_of_volume(agent, request.volume))


def _explain(asking: Asking, request: wire.Explain) -> Iterable[Permission]:
    if request.task_id:
        return _on_task("view")(asking, request)
    if not request.framework_id:
        return (Permission("view", request.role),)
    state = asking.state
    framework = state.frameworks.get(FrameworkId(request.framework_id))
    rights = rights_of(state.access, asking.principal, asking.file)
    if framework is None or sees_framework(rights, framework):
        return (ANY_RULE,)
    return (Permission("view", next(roles_of(framework), "")),)


def _issue_grant(asking: Asking, request: wire.IssueGrant) -> Iterator[Permission]:
    task = find_granted_task(asking.state, request)
    action = request.action if request.action in GRANT_ACTIONS else "view"
    yield Permission(action, task.role if task else ANY_ROLE)


def _check_access(asking: Asking, request: wire.CheckAccess) -> Iterator[Permission]:
    # Any user may find out whether a scheduler's principal is trusted to serve others.
    is_public = all(each == Permission("check") for each in request.permissions)
    if request.principal not in ("", asking.principal) and not is_public:
        yield Permission("check")


def _record_audit(asking: Asking, request: wire.RecordAudit) -> Iterator[Permission]:
    if request.principal in ("", asking.principal):
        yield Permission("view", request.role or ANY_ROLE)
    else:
        yield Permission("check")


def _read_entries(asking: Asking, request: wire.ReadEntries) -> Iterator[Permission]:
    yield ANY_RULE if request.hides_values or not request.first else Permission("backup")


def _cluster_wide(action: str, *requests: type) -> dict[type, Requirement]:
    return dict.fromkeys(requests, _always(Permission(action)))


REQUIREMENTS: dict[type, Requirement] = {
    # The responses to these are filtered.
    **dict.fromkeys(get_args(List), _always(ANY_RULE)),
    wire.ListUsers: _always(),
    wire.ListRules: _always(),
    wire.ReadEntries: _read_entries,
    wire.ReplayState: _always(ANY_RULE),
    wire.Explain: _explain,
    wire.ListMasters: _always(ANY_RULE),
    wire.ShowGuard: _always(ANY_RULE),
    # Capacity figures from a part of the cluster would be wrong.
    **_cluster_wide("view", wire.ReadHistory, wire.ReadPlacement),
    wire.KillTaskByOperator: _on_task("kill"),
    wire.ResizeTaskByOperator: _on_task("resize"),
    wire.IssueGrant: _issue_grant,
    wire.ListSecrets: lambda asking, request: (Permission("view", request.role or ANY_ROLE),),
    wire.SetSecret: lambda asking, request: (Permission("secret", request.role),),
    wire.RemoveSecret: lambda asking, request: (Permission("secret", request.role),),
    **_cluster_wide("membership", wire.RotateSecretsKey, wire.ShowSecretsKeys),
    wire.UploadContent: lambda asking, request: (Permission("run", request.role),),
    wire.RemoveFramework: _remove_framework,
    wire.SetWeight: lambda asking, request: (Permission("weight", request.role),),
    wire.SetPolicy: _set_policy,
    wire.SetQuota: _set_quota,
    wire.ReserveByOperator: _reserve,
    wire.UnreserveByOperator: _unreserve,
    wire.ChangeVolume: _change_volume,
    # A booking evicts the tasks of other roles.
    **_cluster_wide("reserve", wire.SetBooking, wire.RemoveBooking),
    **_cluster_wide("maintenance", *get_args(DrainStateChange), wire.ShowNeed, wire.LiftGuard),
    **_cluster_wide("maintenance", wire.ScheduleWindow, wire.EndWindow, wire.Diagnose),
    **_cluster_wide("membership", wire.AddMaster, wire.PromoteMaster, wire.RemoveMaster),
    **_cluster_wide("membership", wire.TransferLeadership, wire.CompactLog, wire.UpgradeLog),
    **_cluster_wide("backup", wire.ReadSnapshot),
    **_cluster_wide("users", wire.AddUser, wire.RemoveUser, wire.SetGroups),
    wire.RotateUser: _unless_own("users", "name"),
    **_cluster_wide("acl", wire.GrantAccess, wire.RevokeAccess, wire.EnforceRules),
    **_cluster_wide("tokens", wire.CreateJoinToken, wire.RemoveJoinToken, wire.ListJoinTokens),
    **_cluster_wide("tokens", wire.JoinAgent),
    **_cluster_wide("audit", wire.ListAudit),
    wire.CheckAccess: _check_access,
    wire.RecordAudit: _record_audit,
    wire.IssueSchedulerToken: _always(ANY_RULE),
}
