"""Turn a job into the spec of its instances, and a launch into the executor's plan."""

import dataclasses
from collections.abc import Sequence

import msgspec

from protocol.messages import values
from protocol.model.ids import ID_CHARACTERS_MAX
from protocol.model.task import RUNTIME_PYTHON
from protocol.resources import Resources
from schedulers.aurora import containers, templates
from schedulers.aurora.constraints import value_constraints
from schedulers.aurora.definition import Job
from schedulers.aurora.executor.plan import PLAN_VARIABLE, READY_FILE, STOP_SIGNAL, Plan
from schedulers.sdk import InstanceSpec, Launch, PortSpec

PREFERRED, PREEMPTIBLE = "preferred", "preemptible"
EXECUTOR_BYTES = 128 << 20  # of memory. Aurora adds as much, and existing files rely on it.
MIB = 1 << 20
STOP_MARGIN_S = 10
UNPUBLISH_S = 2.0  # between leaving discovery and the kill
REVOCABLE_PRIORITY = -2_000_001  # added, so that the masters preempt the revocable tier first
# The `schedulers` package is registered without running its imports, which would double the
# executor's memory. The stop signal is blocked first, because its default action is to ignore it.
START_EXECUTOR = f"""\
import signal; signal.pthread_sigmask(signal.SIG_BLOCK, [{STOP_SIGNAL.value}])
import sys, importlib.util as util
sys.modules["schedulers"] = util.module_from_spec(util.find_spec("schedulers"))
from schedulers.aurora.executor.runner import main
sys.exit(main())"""
READINESS = values.Check(
    values.CheckKind.COMMAND,
    is_readiness=True,
    command=("/bin/sh", "-c", f'test -e "$QUORATE_SANDBOX/{READY_FILE}"'),
    interval_ns=2 * 10**9,
    failures_max=1000,  # Only the first pass matters, because the executor ends an unhealthy task.
)


def framework_roles(roles: Sequence[str]) -> tuple[str, ...]:
    """Return the roles in which the scheduler subscribes: two below each of the given ones."""
    return tuple(f"{role}/{tier}" for role in roles for tier in (PREFERRED, PREEMPTIBLE))


def parent_role(job_role: str, roles: Sequence[str]) -> str:
    """Return the served role whose last part is the job's role, or else the first served role."""
    parents = [each.rpartition("/")[0] for each in roles]
    return next((each for each in parents if each.rpartition("/")[2] == job_role), parents[0])


def task_role(job: Job, roles: Sequence[str]) -> str:
    """Return the masters' role in which a job's tasks run."""
    tier = PREFERRED if job.effective_tier == PREFERRED else PREEMPTIBLE
    return f"{parent_role(job.role, roles)}/{tier}"


def make_spec(job: Job, roles: Sequence[str]) -> InstanceSpec:
    """Return the spec that all instances of a job share. `complete_task` adds the plan."""
    ports, plan = templates.resolve_ports(job), _plan(job, {})
    allocated = [name for name, target in ports.items() if name == target]
    tier, lifecycle = job.effective_tier, plan.lifecycle
    grace_s = job.task.finalization_wait + STOP_MARGIN_S
    if lifecycle is not None:
        grace_s += lifecycle.graceful_shutdown_wait_secs + lifecycle.shutdown_wait_secs
    labels = (values.Label(each.key, each.value) for each in job.metadata)
    task = containers.template_of(job).describe()
    task = dataclasses.replace(
        task,
        resources=_resources(job, has_ports=bool(allocated)),
        environment=containers.docker_variables(job),
        labels=(*labels, *containers.docker_labels(job)),
        priority=job.priority + REVOCABLE_PRIORITY * (tier == "revocable"),
        is_preemptible=tier != PREFERRED,
        container=dataclasses.replace(task.container, has_runtime=bool(job.task.processes)),
    )
    if job.task.processes:
        task = dataclasses.replace(
            task,
            command=(RUNTIME_PYTHON, "-P", "-c", START_EXECUTOR),
            kill_signal=STOP_SIGNAL.value,
            kill_grace_ns=grace_s * 10**9,
            # An update must not count the executor's start as time in which a service has run.
            checks=(READINESS,) if plan.health or job.service else (),
        )
    if job.announce:
        name = f"{job.name}.{job.environment}.{job.role}"[:ID_CHARACTERS_MAX]
        task = dataclasses.replace(task, discovery=values.Discovery(name, "cluster"))
    policy = job.partition_policy
    return InstanceSpec(
        (task,),
        ports=tuple(map(PortSpec, allocated)),
        constraints=value_constraints(job),
        role=task_role(job, roles),
        unreachable_s=policy.delay_secs if policy.reschedule else None,
        stop_delay_s=UNPUBLISH_S if job.announce else 0,
        version=job.version(),
    )


def complete_task(
    job: Job, number: int, launch: Launch, task: values.TaskDescription
) -> values.TaskDescription:
    """Return the task with the executor's plan, in which all templates are filled in."""
    ports = templates.port_numbers(job, launch.ports)
    known: dict[str, object] = {f"thermos.ports[{name}]": port for name, port in ports.items()}
    known |= {
        "mesos.instance": number,
        "mesos.hostname": launch.hostname,
        "thermos.task_id": task.task_id,
    }
    variables = [
        values.Variable(each.name, templates.fill(each.value, known)) for each in task.environment
    ]
    if job.task.processes:
        plan = templates.fill(msgspec.to_builtins(_plan(job, ports)), known)
        variables.append(values.Variable(PLAN_VARIABLE, msgspec.json.encode(plan).decode()))
    if task.discovery.name:
        named = tuple(values.ServicePort(port, name, "tcp") for name, port in ports.items())
        task = dataclasses.replace(task, discovery=dataclasses.replace(task.discovery, ports=named))
    return dataclasses.replace(task, environment=tuple(variables))


def _plan(job: Job, ports: dict[str, int]) -> Plan:
    names, check, lifecycle = templates.resolve_ports(job), job.health_check_config, job.lifecycle
    is_checked = check.health_checker.shell is not None or "health" in names
    is_called = lifecycle.http is not None and lifecycle.http.port in names
    return Plan(
        job.task,
        ports,
        check if is_checked else None,
        lifecycle.http if is_called else None,
        containers.sandbox_links(job),
    )


def _resources(job: Job, *, has_ports: bool) -> Resources:
    """Return a task's resources. Revocable offers hold only CPUs and memory.

    A job of another tier always requests disk, and therefore never fits such an offer.
    """
    size = job.task.resources
    memory = size.ram + (EXECUTOR_BYTES if job.task.processes else 0)
    amounts = {"cpus": round(size.cpu * 1000), "mem": -(-memory // MIB) * MIB}
    if job.effective_tier != "revocable" or has_ports or size.gpu:
        amounts["disk"] = -(-size.disk // MIB) * MIB
    if size.gpu:
        amounts["gpus"] = size.gpu * 1000
    return Resources(amounts)
