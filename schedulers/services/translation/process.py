"""Build a task's command, environment and container from secrets, volumes and an image.

A short shell script creates the links to volumes, and reads the secrets of Marathon's `secrets` map
into variables. It is part of the spec, so replacing it would restart running services. The agent
itself provides the secrets that a script cannot, such as those of an image's entry point.
"""

import dataclasses
import posixpath
import re
import shlex
from collections.abc import Mapping, Sequence

import msgspec

from protocol.messages import values
from protocol.model.container_validation import (
    SECRETS,
    validate_container,
    validate_mount_paths,
)
from protocol.model.ids import check_id
from protocol.model.task_files import check_secret_name
from protocol.model.task_permissions import validate_isolation
from schedulers.field_error import FieldError
from schedulers.sdk import VolumeSpec
from schedulers.sdk.task_fields import SecretValue
from schedulers.sdk.template import add_fields
from schedulers.services.definitions.common import Environment, Persistent, Secret, TaskPart
from schedulers.services.errors import Invalid
from schedulers.services.translation.task_parts import MIB, refuse

SHELL = ("/bin/sh", "-c")
SANDBOX = '"$QUORATE_SANDBOX"'
ITEMS_MAX = 512  # of variables or arguments; the masters allow 1024, including the generated ones
VOLUMES_MAX = 16
_SHELL_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")


class Process:
    """Collects the settings of one task. Each method takes its field's path and raises Invalid."""

    def __init__(self, secrets: Mapping[str, Secret], image: str, *, uses_entrypoint: bool) -> None:
        self._secrets, self._image, self._uses_entrypoint = secrets, image, uses_entrypoint
        self._secret_variables: dict[str, values.SecretVariable] = {}
        self._files: list[values.TaskFile] = []
        self._variables: dict[str, str] = {}
        self._exports: dict[str, str] = {}  # shell commands by the variable that they set
        self._links: list[str] = []  # shell commands
        self._script_path = ""  # the first field that needs the script
        self._sources: dict[str, None] = {}
        self._host_paths: list[values.HostPath] = []

    @property
    def environment(self) -> tuple[values.Variable, ...]:
        """The variables, sorted so that their order in the definition does not matter."""
        return tuple(values.Variable(*each) for each in sorted(self._variables.items()))

    def add_environment(self, environment: Environment, path: str) -> None:
        """Add variables, which replace earlier ones of the same name."""
        for name, value in environment.items():
            place = f"{path}/{name[:80]}"
            self._exports.pop(name, None)
            self._secret_variables.pop(name, None)
            if not isinstance(value, str):
                self._add_secret_variable(name, value, place)
            elif not name or "=" in name or "\0" in name + value:
                raise Invalid(place, "a name cannot be empty or contain =, and NUL is not allowed")
            else:
                self._variables[name] = value
        if len(self._variables) > ITEMS_MAX:
            raise Invalid(path, f"at most {ITEMS_MAX} variables are allowed")

    def mount_secret(self, name: str, target: str, path: str) -> None:
        """Make a secret appear as the file `target`. A relative path is in the sandbox."""
        source = self._source(name, path)
        file = f"{SECRETS}/{source}"
        if file == target or not (self._uses_entrypoint or target.startswith("/")):
            self.link(file, target, path)
            return
        self._files.append(values.TaskFile(target, secret=source))
        if error := validate_container(values.Container(files=tuple(self._files))):
            raise Invalid(path, error)

    def mount_host_path(self, source: str, target: str, path: str, *, is_read_only: bool) -> None:
        """Mount a path of the agent, which the agent must permit."""
        if not source.startswith("/"):
            reason = "a host path must be absolute, or the containerPath of a persistent volume"
            raise Invalid(path, reason)
        source, place = posixpath.normpath(source), posixpath.normpath(target)
        if not target.startswith("/"):
            self.link(source, target, path)
            place = source
        self._host_paths.append(values.HostPath(source, place, is_read_only))
        if error := validate_isolation(values.Isolation(host_paths=tuple(self._host_paths))):
            raise Invalid(path, error)

    def mount_in_image(self, volumes: list[VolumeSpec], index: int, target: str, path: str) -> None:
        """Move a persistent volume from the sandbox to the absolute path `target` in the image."""
        if not self._image:
            raise Invalid(path, "an absolute path needs an image; use the volume in the sandbox")
        volumes[index] = VolumeSpec(posixpath.normpath(target), volumes[index].size_bytes)
        isolation = values.Isolation(host_paths=tuple(self._host_paths))
        sample = values.TaskDescription(
            volumes=tuple(values.Mount(each.path, each.path) for each in volumes),
            container=values.Container(image=values.Image(self._image), isolation=isolation),
        )
        if error := validate_mount_paths(sample):
            raise Invalid(path, error)

    def link(self, source: str, target: str, path: str, *, creates_source: bool = False) -> None:
        """Make `source` appear at `target`. Relative paths are in the sandbox."""
        check_sandbox_path(target, path)
        if source == target:
            return
        origin = shlex.quote(source) if source.startswith("/") else f"{SANDBOX}/{source}"
        directories = f"{SANDBOX}/{posixpath.dirname(target)}" + f" {origin}" * creates_source
        self._links.append(f"mkdir -p {directories} && ln -s {origin} {SANDBOX}/{target} || exit")
        self._script_path = self._script_path or path

    def shell_command(self, text: str, path: str, *, is_check: bool = False) -> tuple[str, ...]:
        """Return the arguments that run a shell command."""
        if not text.strip() or "\0" in text:
            raise Invalid(path, "the command is empty or contains NUL")
        lines = self._script(is_check=is_check)
        if "MESOS_SANDBOX" in text:
            lines.insert(0, f"export MESOS_SANDBOX={SANDBOX}")
        return (*SHELL, "\n".join([*lines, text]))

    def plain_command(
        self, arguments: Sequence[str], path: str, *, is_check: bool = False
    ) -> tuple[str, ...]:
        """Return the arguments that run a program, or that follow the image's entry point."""
        uses_entrypoint = self._uses_entrypoint and not is_check
        if len(arguments) > ITEMS_MAX or any("\0" in each for each in arguments):
            raise Invalid(path, f"at most {ITEMS_MAX} arguments without NUL are allowed")
        if not uses_entrypoint and not any(arguments[:1]):
            raise Invalid(path, "a command or an image is required")
        lines = self._script(is_check=is_check)
        if lines and uses_entrypoint:
            reason = (
                "this needs a shell command, since the image's entry point cannot be wrapped; "
                "set one, or use an absolute path"
            )
            raise Invalid(self._script_path, reason)
        return (
            (*SHELL, "\n".join([*lines, 'exec "$@"']), "sh", *arguments)
            if lines
            else tuple(arguments)
        )

    def container(
        self, image_path: str, *, is_bridged: bool, has_terminal: bool
    ) -> values.Container:
        """Return the task's container."""
        image = values.Image(self._image, bool(self._image) and not self._uses_entrypoint)
        secrets = tuple(sorted(self._sources))
        for path, part in (
            (image_path, values.Container(image=image)),
            ("/secrets", values.Container(secrets=secrets)),
        ):
            if error := validate_container(part):
                raise Invalid(path, error)
        return values.Container(
            network=values.Network(is_own=is_bridged),
            image=image,
            isolation=values.Isolation(host_paths=tuple(self._host_paths)),
            secrets=secrets,
            secret_variables=tuple(each for _, each in sorted(self._secret_variables.items())),
            files=tuple(self._files),
            console=values.Console(has_terminal=has_terminal),
        )

    def _script(self, *, is_check: bool) -> list[str]:
        return [*sorted(self._exports.values()), *(() if is_check else self._links)]

    def _add_secret_variable(self, name: str, value: object, path: str) -> None:
        """Add `{secret: NAME}`. NAME is a key of Marathon's map, if the definition has one."""
        try:
            reference = msgspec.convert(value, SecretValue)
        except msgspec.ValidationError:
            raise Invalid(path, 'expected a string in quotes, or {"secret": NAME}') from None
        source, version = reference.secret, reference.secret_version
        if self._secrets:
            source = self._source(source, path)
            if _SHELL_NAME.fullmatch(name) and not (self._uses_entrypoint or version):
                file = f"{SANDBOX}/{SECRETS}/{source}"
                self._exports[name] = f'{name}="$(cat {file})" || exit; export {name}'
                return
        self._variables.pop(name, None)
        variable = self._secret_variables[name] = values.SecretVariable(name, source, version)
        if error := validate_container(values.Container(secret_variables=(variable,))):
            raise Invalid(path, error)

    def _source(self, name: str, path: str) -> str:
        """Return the secret that a key of Marathon's map stands for, and give the task its file."""
        if name not in self._secrets:
            raise Invalid(path, f"the secret {name[:80]!r} is not defined in secrets")
        source = self._secrets[name].source.removeprefix("/")
        if error := check_secret_name(source):
            reason = f"expected the name of a secret: {error}"
            raise Invalid(f"/secrets/{name[:80]}/source", reason)
        self._sources[source] = None
        return source


def with_shared_fields(task: values.TaskDescription, *parts: TaskPart) -> values.TaskDescription:
    """Return the task with the secrets, files, host paths and devices of these parts."""
    try:
        for part in parts:
            task = add_fields(task, part.task_fields)
    except FieldError as error:
        raise Invalid(f"/{error.field}", error.problem) from None
    secrets = tuple(dict.fromkeys(task.container.secrets))  # Several fields can name one secret.
    return dataclasses.replace(task, container=dataclasses.replace(task.container, secrets=secrets))


def check_sandbox_path(target: str, path: str) -> None:
    """Refuse a path that leaves the sandbox or would need quoting. Raises: Invalid."""
    if target.startswith("/"):
        raise Invalid(path, "the path must be relative; tasks find it below $QUORATE_SANDBOX")
    if error := next(filter(None, map(check_id, target.split("/"))), None):
        raise Invalid(path, f"invalid path {target[:80]!r}: {error}")


def add_persistent(
    volumes: list[VolumeSpec], persistent: Persistent, target: str, path: str
) -> None:
    """Append the persistent volume at `path`, which is mounted at `target`. Raises: Invalid."""
    remedy = "volumes are created on the agent's main disk"
    refuse(persistent.type != "root", f"{path}/persistent/type", remedy)
    refuse(persistent.max_size, f"{path}/persistent/maxSize", remedy)
    refuse(persistent.profile_name, f"{path}/persistent/profileName", remedy)
    refuse(persistent.constraints, f"{path}/persistent/constraints", remedy)
    volumes.append(VolumeSpec(target, persistent.size * MIB))
    if len(volumes) > VOLUMES_MAX:
        raise Invalid(path, f"at most {VOLUMES_MAX} persistent volumes are allowed")
    # The sample has a group and a secret, so that the directories of both are reserved.
    sample = values.TaskDescription(
        volumes=tuple(values.Mount(each.path, each.path) for each in volumes),
        group=values.Group(size=1),
        container=values.Container(secrets=("any",)),
    )
    if error := validate_mount_paths(sample):
        raise Invalid(path, error)
