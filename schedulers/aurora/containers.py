"""Translate the `container` field of a job."""

from protocol.messages.values import Container, HostPath, Image, Isolation, Label, Variable
from schedulers.aurora.definition import Docker, FieldError, Job, Mesos

PARAMETERS = ("env", "label", "volume")


def make_container(job: Job) -> Container:
    """Return the container options. A job without processes runs its image's entry point."""
    source, has_executor = job.container, bool(job.task.processes)
    name, paths = "", []
    if isinstance(source, Docker):
        name = source.image
        for text in _parameters(job, "volume"):
            host_path, path, mode = (*text.split(":"), "", "")[:3]
            paths.append(HostPath(host_path, path, mode == "ro"))
    elif isinstance(source, Mesos):
        name = f"{source.image.name}:{source.image.tag}" if source.image else ""
        paths = [HostPath(v.host_path, v.container_path, v.mode == "RO") for v in source.volumes]
    return Container(
        image=Image(name, ignores_entrypoint=has_executor and bool(name)),
        isolation=Isolation(host_paths=tuple(paths)),
        has_runtime=has_executor,
    )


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
    for mount in container.isolation.host_paths:
        if not mount.source.startswith("/"):
            raise FieldError("container", f"the host path {mount.source!r} must be absolute")
    if not job.task.processes and not container.image.name:
        raise FieldError("task.processes", "a task needs a process, unless it has an image")


def _parameters(job: Job, name: str) -> list[str]:
    listed = job.container.parameters if isinstance(job.container, Docker) else ()
    return [each.value for each in listed if each.name == name]
