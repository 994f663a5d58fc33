"""Refuse jobs that could never run. The client and the scheduler apply the same rules."""

import graphlib
import itertools
import re
from datetime import UTC
from typing import Any

import msgspec

from schedulers.aurora import definition, keys, sla
from schedulers.aurora.constraints import check_constraints
from schedulers.aurora.containers import check_container
from schedulers.aurora.definition import Job
from schedulers.aurora.executor.plan import Task
from schedulers.aurora.templates import PORT_NAME, resolve_ports
from schedulers.field_error import FieldError
from schedulers.sdk.crontab import parse_crontab
from schedulers.sdk.http import HttpError, convert

JOB_BYTES_MAX = 100 << 10  # The plan must fit in one environment variable.
PORTS_MAX = 32
PROCESS_NAME = re.compile(r"[^./\x00-\x1f][^/\x00-\x1f]{0,127}")


def read_job(value: Any, now: float) -> Job:
    """Convert decoded JSON to a valid job. Raises: FieldError."""
    try:
        job: Job = convert(value, Job)
    except HttpError as error:
        raise FieldError(error.field or "job", error.message) from None
    if len(msgspec.json.encode(job)) > JOB_BYTES_MAX:
        problem = f"the job is larger than {JOB_BYTES_MAX >> 10} KiB; move long scripts to files"
        raise FieldError("task", problem)
    for field in ("cluster", "role", "environment", "name"):
        if not keys.PART.fullmatch(text := getattr(job, field)):
            raise FieldError(field, f"{text!r} is not valid in a job key; {keys.PART_RULE}")
    if job.production and job.effective_tier != "preferred":
        raise FieldError("tier", f"a production job cannot be {job.tier}; remove one of the two")
    _check_processes(job.task)
    _check_order(job.task)
    _check_ports(job)
    check_constraints(job)
    check_container(job)
    _check_cron(job, now)
    _check_update(job.update_config)
    _check_sla(job)
    return job


def _check_processes(task: Task) -> None:
    for index, process in enumerate(task.processes):
        field = f"task.processes[{index}]"
        if not PROCESS_NAME.fullmatch(process.name):
            problem = "use 1 to 128 characters without `/`, and do not start with `.`"
            raise FieldError(f"{field}.name", f"{process.name!r} is not valid; {problem}")
        if any(each.name == process.name for each in task.processes[:index]):
            raise FieldError(f"{field}.name", f"two processes are named {process.name!r}")
        if not process.cmdline.strip() or "\0" in process.cmdline:
            raise FieldError(f"{field}.cmdline", "expected a command without NUL characters")


def _check_order(task: Task) -> None:
    processes = {each.name: each for each in task.processes}
    for index, constraint in enumerate(task.constraints):
        field = f"task.constraints[{index}].order"
        if unknown := [name for name in constraint.order if name not in processes]:
            raise FieldError(field, f"the task has no process named {unknown[0]!r}")
        ordered = [processes[name] for name in constraint.order]
        for earlier, later in itertools.pairwise(ordered):
            pair = f"{later.name!r} cannot follow {earlier.name!r}"
            if earlier.final != later.final:
                raise FieldError(field, f"{pair}, because only one of them is final")
            if earlier.daemon:
                raise FieldError(field, f"{pair}, because a daemon never finishes")
            if earlier.ephemeral and not later.ephemeral:
                raise FieldError(field, f"{pair}, because only the earlier one is ephemeral")
    try:
        graphlib.TopologicalSorter(task.predecessors()).prepare()
    except graphlib.CycleError as error:
        raise FieldError("task.constraints", f"{' -> '.join(error.args[1])} is a cycle") from None


def _check_ports(job: Job) -> None:
    if job.announce and len(job.announce.portmap) > PORTS_MAX:
        raise FieldError("announce.portmap", f"a job has at most {PORTS_MAX} port names")
    ports = resolve_ports(job)
    if len(ports) > PORTS_MAX:
        raise FieldError("task", f"a job has at most {PORTS_MAX} port names")
    for name, target in ports.items():
        if not PORT_NAME.fullmatch(name):
            raise FieldError("announce", f"{name!r} is not a port name; use one such as http")
        if isinstance(target, int) and not 0 < target < 65_536:
            raise FieldError(f"announce.portmap.{name}", "a port number must be 1 to 65535")


def _check_cron(job: Job, now: float) -> None:
    if job.cron_schedule and job.service:
        raise FieldError("cron_schedule", "a service cannot have a schedule; use Job")
    try:
        if job.cron_schedule:
            parse_crontab(job.cron_schedule, UTC, now)
    except ValueError as error:
        raise FieldError("cron_schedule", str(error)) from None


def _check_update(config: definition.UpdateConfig) -> None:
    if config.update_strategy and (config.batch_size != 1 or config.wait_for_batch_completion):
        problem = "it replaces batch_size and wait_for_batch_completion; remove those"
        raise FieldError("update_config.update_strategy", problem)


def _check_sla(job: Job) -> None:
    policy = job.sla_policy
    if isinstance(policy, definition.CoordinatorSlaPolicy):
        if not sla.is_http_url(policy.coordinator_url):
            raise FieldError("sla_policy.coordinator_url", "expected an http or https URL")
    elif policy is not None and sla.required_count(policy, job.instances) >= job.instances:
        raise FieldError(
            "sla_policy",
            f"it requires all {job.instances} instances, so none could ever be moved; lower it or "
            "add instances",
        )
