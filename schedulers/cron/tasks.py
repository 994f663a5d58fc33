"""Describe the task that runs one attempt of a job."""

import dataclasses

from protocol.messages.values import (
    Constraint,
    HostPath,
    Network,
    TaskDescription,
    Uri,
    Variable,
)
from protocol.model.start_deadline import start_by_label
from protocol.parsing.constraints import parse_constraints
from schedulers.cron.job import Job, JobContainer
from schedulers.cron.records import Run
from schedulers.cron.schedules import format_time, seconds_of
from schedulers.sdk import InstanceSpec
from schedulers.sdk.template import TaskTemplate, resources_of

OPERATORS = ("EQUALS", "LIKE", "UNLIKE")


def make_spec(job: Job, arguments: tuple[str, ...] | None) -> InstanceSpec:
    """Return the part of an attempt that is the same for all runs. The job must be valid."""
    return InstanceSpec(
        (template_of(job, arguments).describe(),),
        constraints=tuple(each for given in job.constraints for each in read_constraint(given)),
        role=job.role,
        restarts=False,
        unreachable_s=seconds_of(job.lost_after),
    )


def template_of(job: Job, arguments: tuple[str, ...] | None = None) -> TaskTemplate:
    """Return the template of a job's tasks. `arguments` replace the job's own."""
    arguments = job.arguments if arguments is None else arguments
    if not job.command.strip():
        command = arguments
    elif job.shell:
        command = ("/bin/sh", "-c", job.command, *((job.name, *arguments) if arguments else ()))
    else:
        command = (job.command, *arguments)
    variables = {
        "CHRONOS_JOB_NAME": job.name,
        "CHRONOS_JOB_OWNER": job.owner,
        "CHRONOS_RESOURCE_CPU": str(job.cpus),
        "CHRONOS_RESOURCE_MEM": str(job.mem),
        "CHRONOS_RESOURCE_DISK": str(job.disk),
    } | {each.name: each.value for each in job.environment_variables}
    uris = [Uri(each, extract=True) for each in job.uris]
    uris += [Uri(each.uri, each.extract, each.executable, each.dest_path) for each in job.fetch]
    container = job.container or JobContainer()
    return TaskTemplate(
        name=job.name,
        command=command,
        image=container.image,
        ignores_entrypoint=job.shell and bool(job.command.strip()),
        env=variables | job.env,
        user=job.run_as_user,
        resources=resources_of(job.cpus, job.mem, job.disk, job.gpus),
        uris=uris,
        network=Network(is_own=container.network == "BRIDGE"),
        host_paths=[
            HostPath(_trim(each.host_path), _trim(each.container_path), each.mode == "RO")
            for each in container.volumes
        ],
        time_limit_s=job.max_completion_time,
        fields=job,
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


def read_constraint(given: tuple[str, str, str] | str) -> tuple[Constraint, ...]:
    """Translate Chronos' list, or parse a text such as `rack=r1`. Raises: ValueError."""
    if isinstance(given, str):
        return parse_constraints(given)
    attribute, operator, value = given
    if operator.upper() == "EQUALS":
        return (Constraint(attribute, (value,)),)
    return (Constraint(attribute, pattern=value, is_negated=operator.upper() == "UNLIKE"),)
