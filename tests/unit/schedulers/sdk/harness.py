"""Run tests as scenarios of a simulated cluster."""

import functools
import inspect

from protocol.messages.values import Check, CheckKind, TaskDescription
from protocol.resources import parse_resources
from quorate.testing import simulate
from schedulers.sdk import DeclarativeScheduler, InstanceSpec

READY = Check(CheckKind.COMMAND, is_readiness=True, command=("true",))


def scenario(**options):
    """Make a test of a coroutine whose first argument is the cluster. `seed` is passed on."""

    def decorate(test):
        @functools.wraps(test)
        def run(**arguments):
            seed = arguments.get("seed", 1)
            simulate(functools.partial(test, **arguments), seed=seed, **options)

        parameters = list(inspect.signature(test).parameters.values())[1:]
        run.__signature__ = inspect.Signature(parameters)
        return run

    return decorate


def spec_of(command="serve v1", cpus=0.5, checks=(READY,), **fields):
    resources = parse_resources(f"cpus:{cpus};mem:64MiB")
    task = TaskDescription(command=tuple(command.split()), resources=resources, checks=checks)
    return InstanceSpec((task,), **fields)


async def started(cluster, replicas=1):
    for _ in range(replicas):
        cluster.start_replica(DeclarativeScheduler)
    return await cluster.scheduler()


async def reaches(cluster, scheduler, state, name="web"):
    await cluster.until(lambda: scheduler.replica_sets[name].state == state)


def commands(cluster):
    return sorted(" ".join(task.description.command) for task in cluster.tasks)


def hosts(cluster):
    return sorted(task.agent.name for task in cluster.tasks)


def serving(cluster):
    """Count the tasks that really are ready, whatever the scheduler has heard."""
    return sum(task.status.readiness.name == "PASSING" for task in cluster.tasks)
