"""The names of the secrets that a principal may list, and the secrets that an agent may have."""

from collections.abc import Callable

from master.core.acl.rights import Rights
from master.core.records import Task
from master.core.secrets.records import scopes_of
from master.core.state import State, wall_time_of
from master.core.views.listings import Page
from protocol.messages.agent import FetchSecret
from protocol.messages.operator import SecretView
from protocol.model.ids import task_key
from protocol.model.task_files import secret_names_of


def view_secrets(state: State, role: str, rights: Rights, page: Page) -> list[SecretView]:
    """Return one page of the secrets that a role's tasks get or, without a role, of all secrets.

    A principal sees the names that the tasks of a visible role can use, also those of ancestors.
    """
    store = state.secrets
    if role:
        farthest_first = reversed(list(scopes_of(role)))
        scopes = {name: scope for scope in farthest_first for name in store.by_role.get(scope, ())}
        keys = [(scope, name) for name, scope in scopes.items()]
    else:
        is_visible = _visibility_for(rights)
        keys = [(r, name) for r, names in store.by_role.items() if is_visible(r) for name in names]
    views = []
    for scope, name in page.take(keys, " ".join):
        secret = store.by_role[scope][name]
        changed_ns = wall_time_of(state, secret.changed_ns)
        views.append(SecretView(scope, name, secret.version, changed_ns, secret.by, secret.key_id))
    return views


def _visibility_for(rights: Rights) -> Callable[[str], bool]:
    inherited = {scope for role in rights.visible_roles for scope in scopes_of(role)}
    return lambda role: role in inherited or rights.sees(role)


def find_entitled_task(state: State, agent_id: str, request: FetchSecret) -> Task | None:
    """Return the requested launch if it is active on this agent and names the secret."""
    task = state.tasks.get(task_key(request.framework_id, request.task_id))
    if task is None or task.is_ended or (task.agent_id, task.launch) != (agent_id, request.launch):
        return None
    return task if request.name in secret_names_of(task.description.container) else None
