"""Parse the flags that `run`, `batch submit`, `mpirun` and `spark-submit` share.

`protocol.support.task_flags` declares the flags. Every `quorate run` imports this module, so it
must not import `schedulers.sdk`. Each `ValueError` names the flag that is at fault.
"""

import os
import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import Any

from protocol.messages.values import Container, SecretVariable, TaskDescription, TaskFile, Variable
from protocol.model.container_validation import validate_container
from protocol.model.task_permissions import validate_isolation
from protocol.parsing.host_paths import parse_host_path
from protocol.parsing.text_files import expand_home
from protocol.resources import parse_amount_flags


@dataclass(frozen=True, slots=True)
class Upload:
    """A local file or folder, and its path in the sandbox or in the task's file system."""

    source: Path
    path: str


@dataclass(frozen=True, slots=True, kw_only=True)
class SharedOptions:
    """The unparsed flags that mean the same in every command. Each has its parameter's name."""

    variables: Sequence[str] = ()
    user: str = ""
    cpus_limit: str = ""
    mem_limit: str = ""
    secrets: Sequence[str] = ()
    secret_variables: Sequence[str] = ()
    secret_files: Sequence[str] = ()
    uploads: Sequence[str] = ()
    host_paths: Sequence[str] = ()
    devices: Sequence[str] = ()


def collect_shared(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of `SharedOptions` from a command's parameters."""
    return {each.name: given[each.name] for each in fields(SharedOptions) if given.get(each.name)}


def apply_options(task: TaskDescription, options: SharedOptions) -> TaskDescription:
    """Return the task with all options but the uploads, which are only checked.

    Raises: ValueError.
    """
    variables = parse_variables(options.variables)
    hidden = parse_secret_variables(options.secret_variables, variables)
    try:
        host_paths = tuple(map(parse_host_path, options.host_paths))
    except ValueError as error:
        raise ValueError(f"--host-path {error}") from None
    isolation = replace(
        task.container.isolation, host_paths=host_paths, devices=tuple(options.devices)
    )
    files = tuple(map(parse_secret_file, options.secret_files))
    planned = tuple(TaskFile(parse_upload(each).path) for each in options.uploads)
    for flag, part in (
        ("--secret", Container(secrets=tuple(options.secrets))),
        ("--secret-env", Container(secret_variables=hidden)),
        ("--secret-file", Container(files=files)),
        ("--upload", Container(files=(*files, *planned))),
    ):
        if problem := validate_container(part):
            raise ValueError(f"{flag}: {problem}")
    if problem := validate_isolation(isolation):
        raise ValueError(problem)
    container = replace(
        task.container,
        isolation=isolation,
        secrets=tuple(options.secrets),
        secret_variables=hidden,
        files=files,
    )
    limits = parse_amount_flags({"cpus": options.cpus_limit, "mem": options.mem_limit}, "-limit")
    return replace(
        task, environment=variables, user=options.user, limits=limits, container=container
    )


def parse_variables(texts: Sequence[str]) -> tuple[Variable, ...]:
    """Parse each `NAME=VALUE`. A bare name takes the caller's value. Raises: ValueError."""
    variables = []
    for text in texts:
        name, sign, value = text.partition("=")
        if not name or "\0" in text:
            raise ValueError(f"--env {text!r} is not of the form NAME=VALUE")
        if not sign and name not in os.environ:
            raise ValueError(f"--env {text!r}: the variable is not set here; write {name}=VALUE")
        variables.append(Variable(name, value if sign else os.environ[name]))
    return tuple(variables)


def parse_secret_variables(
    texts: Sequence[str], plain: Sequence[Variable]
) -> tuple[SecretVariable, ...]:
    """Parse each `VARIABLE=NAME`. `plain` has the task's other variables. Raises: ValueError."""
    variables, taken = [], {each.name for each in plain}
    for text in texts:
        name, _, secret = text.partition("=")
        if not name or not secret:
            # The text is not quoted, because the user may have passed the secret's value.
            raise ValueError("--secret-env needs the form VARIABLE=NAME, such as PASSWORD=db")
        if name in taken:
            raise ValueError(f"--secret-env: the variable {name!r} is set twice; remove one flag")
        taken.add(name)
        variables.append(SecretVariable(name, secret))
    return tuple(variables)


def parse_secret_file(text: str) -> TaskFile:
    """Parse `PATH=NAME`. Raises: ValueError."""
    path, _, secret = text.rpartition("=")
    if not path or not secret:
        raise ValueError("--secret-file needs the form PATH=NAME, such as /etc/app/key.pem=tls")
    return TaskFile(path.removeprefix("./"), secret=secret)


def parse_upload(text: str) -> Upload:
    """Parse `PATH[:DESTINATION]`. A destination that ends with a slash is a parent folder.

    Raises: ValueError if the local path does not exist.
    """
    source, colon, path = text.rpartition(":")
    if not colon or os.path.exists(text):
        source, path = text, ""
    source = expand_home(source)
    if not os.path.exists(source):
        raise ValueError(f"--upload {text!r}: this host has no such file or folder")
    local = Path(os.path.abspath(source))
    if not path or path.endswith("/") or path == ".":
        path = posixpath.join(path, local.name)
    return Upload(local, posixpath.normpath(path))
