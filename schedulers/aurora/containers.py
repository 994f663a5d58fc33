"""Translate the `container` field of a job."""

from dataclasses import replace
from posixpath import normpath

from protocol.messages.values import Container, HostPath, Image, Isolation, Label, Variable
from protocol.model.task_permissions import validate_isolation
from schedulers.aurora.definition import Docker, FieldError, Job, Mesos

PARAMETERS = ("env", "label", "volume")


def make_container(job: Job) -> Container:
    """Return the container options. A job without processes runs its image's entry point."""
    source, has_executor = job.container, bool(job.task.processes)
    name = source.image if isinstance(source, Docker) else ""
    if isinstance(source, Mesos) and source.image:
        name = f"{source.image.name}:{source.image.tag}"
    # A relative path is a link in the sandbox, which points to a mount at the host's path.
    paths = (
        each if each.path[0] == "/" else replace(each, path=each.source) for each in _mounts(job)
    )
    return Container(
        image=Image(name, ignores_entrypoint=has_executor and bool(name)),
        isolation=Isolation(host_paths=tuple(dict.fromkeys(paths))),
        has_runtime=has_executor,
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
    container = make_container(job)
    if error := validate_isolation(container.isolation):
        raise FieldError("container", error)
    for path in sandbox_links(job):
        if path.partition("/")[0] in (".", "..") or not job.task.processes:
            problem = f"the relative path {path!r} needs a process, and must be inside the sandbox"
            raise FieldError("container", problem)
    if not job.task.processes and not container.image.name:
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
