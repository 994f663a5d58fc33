"""Describe the task that runs one attempt of a job."""

import dataclasses

from protocol.messages.values import (
    Constraint,
    Container,
    HostPath,
    Image,
    Isolation,
    Network,
    TaskDescription,
    Uri,
    Variable,
)
from protocol.model.start_deadline import start_by_label
from protocol.resources import Resources
from schedulers.cron.job import Job
from schedulers.cron.records import Run
from schedulers.cron.schedules import format_time, seconds_of
from schedulers.sdk import InstanceSpec

OPERATORS = ("EQUALS", "LIKE", "UNLIKE")
MEGABYTE = 1 << 20


def make_spec(job: Job, arguments: tuple[str, ...] | None) -> InstanceSpec:
    """Return the part of an attempt that is the same for all runs. The job must be valid."""
    arguments = job.arguments if arguments is None else arguments
    if not job.command.strip():
        command = arguments
    elif job.shell:
        command = ("/bin/sh", "-c", job.command, *((job.name, *arguments) if arguments else ()))
    else:
        command = (job.command, *arguments)
    amounts = {"cpus": job.cpus * 1000, "mem": job.mem * MEGABYTE, "disk": job.disk * MEGABYTE}
    variables = {
        "CHRONOS_JOB_NAME": job.name,
        "CHRONOS_JOB_OWNER": job.owner,
        "CHRONOS_RESOURCE_CPU": str(job.cpus),
        "CHRONOS_RESOURCE_MEM": str(job.mem),
        "CHRONOS_RESOURCE_DISK": str(job.disk),
    } | {each.name: each.value for each in job.environment_variables}
    uris = [Uri(each, extract=True) for each in job.uris]
    uris += [Uri(each.uri, each.extract, each.executable, each.dest_path) for each in job.fetch]
    task = TaskDescription(
        name=job.name,
        command=command,
        resources=Resources({name: round(each) for name, each in amounts.items() if round(each)}),
        environment=tuple(Variable(name, value) for name, value in variables.items()),
        uris=tuple(uris),
        user=job.run_as_user,
        completion_ns=round(job.max_completion_time * 1e9),
        container=make_container(job),
    )
    return InstanceSpec(
        (task,),
        constraints=tuple(_make_constraint(*each) for each in job.constraints),
        role=job.role,
        restarts=False,
        unreachable_s=seconds_of(job.lost_after),
    )


def make_container(job: Job) -> Container:
    """Return the container options of the job's tasks."""
    if (container := job.container) is None:
        return Container()
    paths = tuple(
        HostPath(_trim(each.host_path), _trim(each.container_path), each.mode == "RO")
        for each in container.volumes
    )
    is_shell_command = bool(container.image and job.shell and job.command.strip())
    return Container(
        network=Network(is_own=container.network == "BRIDGE"),
        image=Image(container.image, ignores_entrypoint=is_shell_command),
        isolation=Isolation(host_paths=paths),
    )


def add_run(task: TaskDescription, run: Run) -> TaskDescription:
    """Return the task with the variables and the start deadline of this attempt."""
    variables = {
        "CHRONOS_JOB_RUN_TIME": format_time(run.due_at),
        "CHRONOS_JOB_RUN_ATTEMPT": str(run.failures),
        "mesos_task_id": task.task_id,
    } | {each.name: each.value for each in task.environment}
    return dataclasses.replace(
        task,
        environment=tuple(Variable(name, value) for name, value in variables.items()),
        labels=(start_by_label(round(run.start_by * 1e9)),) if run.start_by else (),
    )


def _trim(path: str) -> str:
    return path.rstrip("/") or path


def _make_constraint(attribute: str, operator: str, value: str) -> Constraint:
    if operator.upper() == "EQUALS":
        return Constraint(attribute, (value,))
    return Constraint(attribute, pattern=value, is_negated=operator.upper() == "UNLIKE")
