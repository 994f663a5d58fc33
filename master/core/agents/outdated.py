"""Keeps tasks off the agents of older releases that would run them without secrets or files."""

from collections.abc import Collection

from master.core.state import State
from protocol.messages.values import Container
from protocol.model.task_files import TASK_FILES


def is_outdated_for(
    state: State, isolation: Collection[str], role: str, container: Container
) -> bool:
    """Return whether an agent with this `isolation` list cannot provide a task's container."""
    if TASK_FILES in isolation:
        return False
    # Such an agent still provides the secrets of its own `secrets_dir`.
    is_stored = any("/" in name or state.secrets.find(role, name) for name in container.secrets)
    return is_stored or bool(container.secret_variables or container.files)


def describe_outdated(task_id: str, agent_id: str, version: str) -> str:
    """Return the reason why such a task is not launched, with the remedy."""
    return (
        f"task {task_id} has secrets or files that agent {agent_id} of version {version} cannot "
        "provide; upgrade the agent"
    )
