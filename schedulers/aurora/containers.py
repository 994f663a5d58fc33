"""Translate the container, the secrets and the host paths of a job."""

from dataclasses import replace
from posixpath import normpath

from protocol.messages.values import HostPath, Label, Variable
from schedulers.aurora.definition import Docker, Job, Mesos
from schedulers.field_error import FieldError
from schedulers.sdk.task_fields import File, SecretValue, TaskFields
from schedulers.sdk.template import TaskTemplate

PARAMETERS = ("env", "label", "volume")
FIELD_NAMES = {
    "image": "container",
    "env": "secret_env",
    "user": "task.user",
    "files": "secret_files",
    "hostPaths": "host_paths",
}


def template_of(job: Job) -> TaskTemplate:
    """Return the template of a job's tasks, without the executor and the resources.

    A job without processes runs its image's entry point.
    """
    source = job.container
    image = source.image if isinstance(source, Docker) else ""
    if isinstance(source, Mesos) and source.image:
        image = f"{source.image.name}:{source.image.tag}"
    # A relative path is a link in the sandbox, which points to a mount at the host's path.
    paths = (
        each if each.path[0] == "/" else replace(each, path=each.source) for each in _mounts(job)
    )
    files = tuple(File(path, secret=name) for path, name in sorted(job.secret_files.items()))
    return TaskTemplate(
        name=f"{job.role}.{job.environment}.{job.name}",
        image=image,
        ignores_entrypoint=bool(job.task.processes),
        env={name: SecretValue(secret) for name, secret in sorted(job.secret_env.items())},
        user=job.task.user,
        host_paths=tuple(dict.fromkeys(paths)),
        fields=TaskFields(secrets=job.secrets, files=files, host_paths=job.host_paths),
        field_names=FIELD_NAMES,
    )


def sandbox_links(job: Job) -> dict[str, str]:
    """Return the host path of each volume whose path is relative to the sandbox."""
    return {each.path: each.source for each in _mounts(job) if each.path[0] != "/"}


def docker_variables(job: Job) -> tuple[Variable, ...]:
    """Return the variables that `env` parameters set."""
    return tuple(Variable(*text.partition("=")[::2]) for text in _parameters(job, "env"))


def docker_labels(job: Job) -> tuple[Label, ...]:
    """Return the labels that `label` parameters set."""
    return tuple(Label(*text.partition("=")[::2]) for text in _parameters(job, "label"))


def check_container(job: Job) -> None:
    """Raises: FieldError."""
    for index, each in enumerate(
        job.container.parameters if isinstance(job.container, Docker) else ()
    ):
        field = f"container.parameters[{index}]"
        if each.name not in PARAMETERS:
            problem = f"{each.name!r} is not supported; use one of {', '.join(PARAMETERS)}"
            raise FieldError(f"{field}.name", problem)
        if not each.value.partition("=")[0]:
            raise FieldError(f"{field}.value", "the value must not be empty or start with `=`")
        if "\0" in each.value:
            raise FieldError(f"{field}.value", "it contains a NUL character")
    template = replace(template_of(job), command=("any",))
    # The container's mounts are checked alone first, so that an error names the right field.
    names = FIELD_NAMES | {"hostPaths": "container"}
    replace(template, fields=TaskFields(), field_names=names).build()
    template.build()
    for path in sandbox_links(job):
        if path.partition("/")[0] in (".", "..") or not job.task.processes:
            problem = f"the relative path {path!r} needs a process, and must be inside the sandbox"
            raise FieldError("container", problem)
    if not job.task.processes and not template.image:
        raise FieldError("task.processes", "a task needs a process, unless it has an image")


def _parameters(job: Job, name: str) -> list[str]:
    listed = job.container.parameters if isinstance(job.container, Docker) else ()
    return [each.value for each in listed if each.name == name]


def _mounts(job: Job) -> list[HostPath]:
    listed = [(*text.split(":"), "", "")[:3] for text in _parameters(job, "volume")]
    if isinstance(job.container, Mesos):
        listed += [(v.host_path, v.container_path, v.mode) for v in job.container.volumes]
    return [
        HostPath(normpath(source), normpath(path or source), "ro" in mode.lower().split(","))
        for source, path, mode in listed
    ]
