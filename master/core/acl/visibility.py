"""The frameworks and tasks that a principal may see, and the parts of them that stay hidden."""

import re
from collections.abc import Iterator
from dataclasses import replace

from master.core.acl.records import FilePrincipals
from master.core.acl.rights import Rights, rights_of
from master.core.records import Framework, Task
from master.core.state import State
from master.core.views.explain_task import find_launch
from protocol.messages.values import TaskDescription
from protocol.model.ids import FrameworkId, TaskId
from protocol.model.uris import redact_secrets

HIDDEN = "[hidden]"

_REFERENCE = re.compile(r"\b(fw-\d+)(?:/([\w.:-]*[\w-]))?")


def roles_of(framework: Framework) -> Iterator[str]:
    """Yield the framework's roles, and those that it has left but still has tasks in."""
    yield from dict.fromkeys((*framework.roles, *framework.allocated, *framework.borrowed))


def sees_framework(rights: Rights, framework: Framework) -> bool:
    """Return whether the principal owns the framework or may view one of its roles."""
    return framework.principal == rights.principal or any(map(rights.sees, roles_of(framework)))


def sees_whole_framework(rights: Rights, framework: Framework) -> bool:
    """Return whether the principal owns the framework or may view all its roles."""
    return framework.principal == rights.principal or all(map(rights.sees, roles_of(framework)))


def is_shared(state: State, framework: Framework, file: FilePrincipals | None) -> bool:
    """Return whether a rule lets the framework's principal serve other principals.

    Every user may see such a framework, because clients find a scheduler through its labels.
    """
    owner = rights_of(state.access, framework.principal, file)
    return not owner.exemption and owner.allows("check")


def sees_task(rights: Rights, task: Task) -> bool:
    return rights.sees(task.role)


def show_description(rights: Rights, role: str, description: TaskDescription) -> TaskDescription:
    """Hide the parts of a task that often hold secrets, unless the principal could obtain them."""
    if rights.allows("run", role) or rights.allows("exec", role):
        return description
    container = description.container
    image = replace(container.image, name=redact_secrets(container.image.name))
    files = tuple(
        replace(each, content=each.content and HIDDEN.encode()) for each in container.files
    )
    return replace(
        description,
        environment=tuple(replace(each, value=HIDDEN) for each in description.environment),
        uris=tuple(replace(each, value=redact_secrets(each.value)) for each in description.uris),
        container=replace(container, image=image, files=files),
        execution=replace(description.execution, data=b""),
        opaque=b"",
    )


def hide_references(state: State, rights: Rights, text: str) -> str:
    """Replace the ids of the frameworks and tasks that the principal may not see in a message."""
    if rights.sees_all:
        return text

    def shown(found: re.Match[str]) -> str:
        framework = state.frameworks.get(FrameworkId(found[1]))
        if framework is None:
            return found[0]
        task = find_launch(state, framework.id, TaskId(found[2] or ""))
        is_visible = sees_task(rights, task) if task else sees_framework(rights, framework)
        return found[0] if is_visible else HIDDEN

    return _REFERENCE.sub(shown, text)
