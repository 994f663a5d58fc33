"""What a task may ask of the files around it; masters check it, and agents again."""

from protocol.messages.values import Container, TaskDescription
from protocol.model.ids import check_id

IMAGE_CHARACTERS_MAX = 4096
PATH_CHARACTERS_MAX = 256
SECRETS_MAX = 16
SECRETS = "secrets"  # where a task finds them in its sandbox


def fault_of_container(container: Container) -> str:
    """Return why no task can run so; empty when one can, where the agent's operator allows it."""
    name = container.image.name
    if len(name) > IMAGE_CHARACTERS_MAX:
        return f"the name of its image has more than {IMAGE_CHARACTERS_MAX} characters"
    if not name.isprintable() or name != name.strip():
        return f"{name[:80]!r} is no name of an image"
    if len(container.secrets) > SECRETS_MAX:
        return f"it wants {len(container.secrets)} secrets, at most {SECRETS_MAX} are allowed"
    for secret in container.secrets:
        if fault := check_id(secret):
            return f"secret {secret[:80]!r}: {fault}"
    if len(dict.fromkeys(container.secrets)) < len(container.secrets):
        return "it names a secret twice"
    return ""


def fault_of_places(description: TaskDescription) -> str:
    """Return which directory cannot be where the task wants it in its sandbox; empty: none."""
    taken: list[tuple[str, ...]] = [("stdout",), ("stderr",)]
    if description.group.size:
        taken.append(("group",))
    if description.container.secrets:
        taken.append((SECRETS,))
    for volume, path in ((each.volume, each.path) for each in description.volumes):
        parts = tuple(path.split("/"))
        fault = next((fault for part in parts if (fault := check_id(part))), None)
        if len(path) > PATH_CHARACTERS_MAX:
            fault = f"it has more than {PATH_CHARACTERS_MAX} characters"
        if any(parts[: len(other)] == other or other[: len(parts)] == parts for other in taken):
            fault = "something else is there"
        if fault:
            where = f"{path[:80]!r}, which is no path in its sandbox"
            return f"volume {volume[:140]!r} at {where}: {fault}"
        taken.append(parts)
    return ""
