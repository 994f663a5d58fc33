"""Validate the secret variables and the files of a task. Both masters and agents do this."""

import posixpath

from protocol.messages.values import Container, TaskFile
from protocol.model.digests import parse_digest
from protocol.model.ids import check_id

# The entry in a registration's `isolation` list with which an agent announces that it provides
# files, secret variables and the masters' secrets. An older agent would ignore them.
TASK_FILES = "task-files"
SECRET_BYTES_MAX = 64 << 10  # Enough for a certificate chain or a key store.
SECRET_NAME_CHARACTERS_MAX = 256
SECRET_VARIABLES_MAX = 64
FILES_MAX = 64  # A folder of any size counts as one.
PATH_CHARACTERS_MAX = 256
MODE_MAX = 0o777  # A file is never set-user-ID.
RESERVED_PATHS = ("stdout", "stderr", "/proc", "/sys", "/dev")


def check_secret_name(name: str) -> str:
    """Return an error message unless the name consists of ids with slashes between them."""
    if len(name) > SECRET_NAME_CHARACTERS_MAX:
        return f"it has more than {SECRET_NAME_CHARACTERS_MAX} characters"
    return next(filter(None, map(check_id, name.split("/"))), "")


def secret_names_of(container: Container) -> tuple[str, ...]:
    """Return the name of every secret that a task uses, without duplicates."""
    sources = (each.secret for each in container.files if each.secret)
    variables = (each.secret for each in container.secret_variables)
    return tuple(dict.fromkeys((*container.secrets, *variables, *sources)))


def validate_secret_variables(container: Container) -> str:
    """Return an error message if a secret variable is not valid, otherwise ""."""
    if (count := len(container.secret_variables)) > SECRET_VARIABLES_MAX:
        return f"{count} variables are secrets; at most {SECRET_VARIABLES_MAX} are allowed"
    for each in container.secret_variables:
        if not each.name or "=" in each.name or "\0" in each.name:
            return f"the variable {each.name[:80]!r} needs a name without = and NUL characters"
        if error_text := check_secret_name(each.secret):
            return f"secret {each.secret[:80]!r}: {error_text}"
    return ""


def validate_files(container: Container) -> str:
    """Return an error message if a file is not valid, otherwise ""."""
    if (count := len(container.files)) > FILES_MAX:
        return f"the task has {count} files; at most {FILES_MAX} are allowed, so send a folder"
    taken: list[str] = []
    for file in container.files:
        if error_text := _validate_path(file.path, taken) or _validate_content(file):
            return f"file {file.path[:80]!r}: {error_text}"
        taken.append(file.path)
    return ""


def _validate_path(path: str, taken: list[str]) -> str:
    if not 0 < len(path) <= PATH_CHARACTERS_MAX or not path.isprintable():
        return f"the path must have 1 to {PATH_CHARACTERS_MAX} printable characters"
    is_normal = posixpath.normpath(path) == path and not path.startswith("//")
    if not is_normal or path in (".", "/") or ".." in path.split("/"):
        return "the path must not contain `.`, `..` or an empty part"
    for other in (*RESERVED_PATHS, *taken):
        if f"{path}/".startswith(f"{other}/") or other.startswith(f"{path}/"):
            return f"the path overlaps {other}; choose another one"
    return ""


def _validate_content(file: TaskFile) -> str:
    if sum(map(bool, (file.content, file.digest, file.secret))) > 1:
        return "it has several sources; give only its content, a local path or a secret"
    if not 0 <= file.mode <= MODE_MAX:
        return f"the mode {file.mode:o} is above {MODE_MAX:o}"
    if file.is_archive and not file.digest:
        return "only stored content can be an archive"
    if file.secret and (error_text := check_secret_name(file.secret)):
        return f"secret {file.secret[:80]!r}: {error_text}"
    try:
        if file.digest:
            parse_digest(file.digest)
    except ValueError as error:
        return str(error)
    return ""
