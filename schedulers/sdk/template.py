"""Build a task's description from the basics that every kind of workload has.

The template applies the masters' own rules, so a definition that it accepts can be launched.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from protocol.messages.values import (
    Container,
    HostPath,
    Image,
    Isolation,
    Network,
    SecretVariable,
    TaskDescription,
    TaskFile,
    Uri,
    Variable,
)
from protocol.model import description as rules
from protocol.model.bounds import SECOND_NS, check_duration, check_texts
from protocol.model.container_validation import validate_container
from protocol.model.task_permissions import validate_isolation
from protocol.parsing.host_paths import parse_host_path
from protocol.resources import EMPTY, Resources
from protocol.support.decision import Refused
from schedulers.field_error import FieldError
from schedulers.sdk.task_fields import File, Limits, SecretValue, TaskFields

MEBIBYTE = 1 << 20
GRACE_MAX_NS = 86_400 * SECOND_NS  # The default of the masters' limit.
SUBJECT = "…"  # It stands for the task's id in the masters' messages, and is removed from them.


def resources_of(cpus: float = 0, mem: float = 0, disk: float = 0, gpus: float = 0) -> Resources:
    """Return these amounts as resources. `mem` and `disk` are in MiB."""
    amounts = {"cpus": cpus * 1000, "mem": mem * MEBIBYTE, "disk": disk * MEBIBYTE}
    amounts["gpus"] = gpus * 1000
    return Resources({name: round(each) for name, each in amounts.items() if round(each)})


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskTemplate:
    """The basics of a task. It is not stored: each scheduler maps its own definition onto it.

    `field_names` translates the fields that errors name, such as `{"env": "environment"}`.
    """

    name: str = ""
    command: str | Sequence[str] = ()  # A text runs in a shell, without an image's entry point.
    image: str = ""
    ignores_entrypoint: bool = False  # Makes a list run without the entry point too.
    env: Mapping[str, str | SecretValue] = field(default_factory=dict)
    user: str = ""
    resources: Resources = EMPTY
    uris: Sequence[Uri] = ()
    network: Network = field(default_factory=Network)
    host_paths: Sequence[HostPath] = ()  # In addition to those of `fields`.
    kill_grace_s: float = 0
    time_limit_s: float = 0
    fields: TaskFields = field(default_factory=TaskFields)  # Usually the definition itself.
    field_names: Mapping[str, str] = field(default_factory=dict)

    def build(self) -> TaskDescription:
        """Return the description, without a task id. Raises: FieldError for the first problem."""
        for problem in self.problems():
            raise problem
        return self.describe()

    def describe(self) -> TaskDescription:
        """Return the description without checking it. Use it for a stored definition.

        The rules may have become stricter since the definition was accepted.
        """
        is_shell = isinstance(self.command, str) and bool(self.command)
        ignores_entrypoint = bool(self.image) and (is_shell or self.ignores_entrypoint)
        task = TaskDescription(
            name=self.name,
            command=("/bin/sh", "-c", str(self.command)) if is_shell else tuple(self.command),
            resources=self.resources,
            uris=tuple(self.uris),
            user=self.user,
            kill_grace_ns=round(self.kill_grace_s * SECOND_NS),
            completion_ns=round(self.time_limit_s * SECOND_NS),
            container=Container(
                network=self.network,
                image=Image(self.image, ignores_entrypoint),
                isolation=Isolation(host_paths=tuple(self.host_paths)),
            ),
        )
        return add_fields(task, self.fields, self.env)

    def problems(self) -> Iterator[FieldError]:
        """Yield at most one problem for each field."""
        try:
            task = self.describe()
        except FieldError as error:
            yield FieldError(self.field_names.get(error.field, error.field), error.problem)
        else:
            yield from find_problems(task, self.field_names)


def add_fields(
    task: TaskDescription, fields: TaskFields, env: Mapping[str, str | SecretValue] | None = None
) -> TaskDescription:
    """Return a task with the shared fields and these variables added.

    This serves schedulers that build the rest of a description themselves. Unset fields change
    nothing. Raises: FieldError if a host path cannot be parsed.
    """
    try:
        host_paths = tuple(map(parse_host_path, fields.host_paths))
    except ValueError as error:
        raise FieldError("hostPaths", str(error)) from None
    variables = (env or {}).items()
    plain = (Variable(name, value) for name, value in variables if isinstance(value, str))
    hidden = (
        SecretVariable(name, value.secret, value.secret_version)
        for name, value in variables
        if isinstance(value, SecretValue)
    )
    container, isolation = task.container, task.container.isolation
    isolation = replace(
        isolation,
        host_paths=(*isolation.host_paths, *host_paths),
        devices=(*isolation.devices, *fields.devices),
    )
    container = replace(
        container,
        isolation=isolation,
        secrets=(*container.secrets, *fields.secrets),
        secret_variables=(*container.secret_variables, *hidden),
        files=(*container.files, *map(_task_file, fields.files)),
    )
    limits = task.limits if fields.limits is None else _limits(fields.limits)
    environment = (*task.environment, *plain)
    return replace(task, environment=environment, limits=limits, container=container)


def find_problems(
    task: TaskDescription, field_names: Mapping[str, str] | None = None
) -> Iterator[FieldError]:
    """Apply the masters' rules to a task, and yield at most one problem for each field."""
    task, container = replace(task, task_id=SUBJECT), task.container
    results: dict[str, Refused | str | None] = {
        "name": check_texts((("name", task.name),)),
        "command": rules.check_command(
            replace(task, container=Container(image=Image("-" * bool(container.image.name))))
        ),
        "image": validate_container(Container(image=container.image)),
        "env": rules.check_environment(task)
        or validate_container(Container(secret_variables=container.secret_variables)),
        "user": check_texts((("user", task.user),)),
        "resources": rules.check_task_resources(task),
        "limits": rules.check_limits(task),
        "uris": rules.check_uris(task),
        "secrets": validate_container(Container(secrets=container.secrets)),
        "files": validate_container(Container(files=container.files)),
        "hostPaths": validate_isolation(Isolation(host_paths=container.isolation.host_paths)),
        "devices": validate_isolation(Isolation(devices=container.isolation.devices)),
        "killGrace": check_duration("the grace period", task.kill_grace_ns, GRACE_MAX_NS),
        "timeLimit": check_duration("the time limit", task.completion_ns, rules.COMPLETION_MAX_NS),
    }
    if too_large := rules.check_size(task):
        parts = {"env": task.environment, "command": task.command, "files": container.files}
        largest = max(parts, key=lambda name: len(str(parts[name])))
        results[largest] = f"{too_large.text}; put large content into a local file or a URI"
    for name, result in results.items():
        if result:
            text = result if isinstance(result, str) else result.text
            text = text.replace(f"task {SUBJECT}", "the task")
            yield FieldError((field_names or {}).get(name, name), text)


def _limits(limits: Limits) -> Resources:
    return resources_of(limits.cpus, limits.mem)


def _task_file(file: File) -> TaskFile:
    return TaskFile(
        file.path.removeprefix("./"),
        file.content.encode(),
        file.digest,
        file.secret,
        file.secret_version,
        int(file.mode or "0", 8),
        file.is_archive,
    )
