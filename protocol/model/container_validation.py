"""Validate a task's image name, secrets and volume mounts. Both masters and agents do this."""

from protocol.messages.values import Container, TaskDescription
from protocol.model.ids import check_id
from protocol.model.task_files import check_secret_name, validate_files, validate_secret_variables

IMAGE_CHARACTERS_MAX = 4096
PATH_CHARACTERS_MAX = 256
SECRETS_MAX = 16
SECRETS = "secrets"  # The sandbox directory that holds a task's secrets.
SECRET_FILES = ".secrets"  # noqa: S105 - the directory into which secret files in the sandbox link
KERNEL_DIRECTORIES = ("proc", "sys", "dev")


def validate_container(container: Container) -> str:
    """Return an error message if the container is invalid, otherwise the empty string."""
    name = container.image.name
    if len(name) > IMAGE_CHARACTERS_MAX:
        return f"the image name has more than {IMAGE_CHARACTERS_MAX} characters"
    if not name.isprintable() or name != name.strip():
        return f"invalid image name {name[:80]!r}"
    if len(container.secrets) > SECRETS_MAX:
        return (
            f"the task requests {len(container.secrets)} secrets; at most {SECRETS_MAX} are allowed"
        )
    for secret in container.secrets:
        if error_text := check_secret_name(secret):
            return f"secret {secret[:80]!r}: {error_text}"
    if len(dict.fromkeys(container.secrets)) < len(container.secrets):
        return "a secret is listed twice"
    for secret in container.secrets:
        if any(other.startswith(f"{secret}/") for other in container.secrets):
            return f"secrets/{secret} would be both a file and a directory; give one of them a path"
    return validate_secret_variables(container) or validate_files(container)


def validate_mount_paths(description: TaskDescription) -> str:
    """Return an error message if the path of a volume or a file is unusable, otherwise ""."""
    taken: list[tuple[str, ...]] = [("stdout",), ("stderr",)]
    if description.group.size:
        taken.append(("group",))
    if description.container.secrets:
        taken.append((SECRETS,))
    if any(each.secret for each in description.container.files):
        taken.append((SECRET_FILES,))
    # The parts of an absolute path start with "", so it never overlaps a path in the sandbox.
    taken += [("", name) for name in KERNEL_DIRECTORIES]
    for each in description.container.isolation.host_paths:
        taken.append(tuple((each.path or each.source).split("/")))
    for volume, path in ((each.volume, each.path) for each in description.volumes):
        parts = tuple(path.split("/"))
        is_in_image = path.startswith("/") and bool(description.container.image.name)
        names = parts[1:] if is_in_image else parts
        error_text = next(filter(None, map(check_id, names)), None)
        if path.startswith("/") and not is_in_image:
            error_text = "an absolute path needs an image"
        if len(path) > PATH_CHARACTERS_MAX:
            error_text = f"it has more than {PATH_CHARACTERS_MAX} characters"
        if any(parts[: len(other)] == other or other[: len(parts)] == parts for other in taken):
            error_text = "it overlaps another mount or a reserved name"
        if error_text:
            where = f"invalid {'image' if is_in_image else 'sandbox'} path {path[:80]!r}"
            return f"volume {volume[:140]!r} has the {where}: {error_text}"
        taken.append(parts)
    for file in description.container.files:
        parts = tuple(file.path.split("/"))
        for other in taken:
            if parts[: len(other)] == other or other[: len(parts)] == parts:
                where = "/".join(other)[:80]
                return f"file {file.path[:80]!r}, which overlaps {where!r}; choose another path"
    return ""
