"""The definition of a job, and the task that runs one of its attempts.

Definitions are stored, so a field is never renamed and a new field has a default.
"""

from functools import lru_cache
from typing import Annotated

import msgspec
from msgspec import Meta

from protocol.messages.values import Container, Image, TaskDescription, Uri, Variable
from protocol.parsing.constraints import parse_constraints
from protocol.resources import Resources
from schedulers.sdk import InstanceSpec, Record, stored_size
from schedulers.sdk.placement import Need

MEBIBYTE = 1 << 20
YEAR_S = 365 * 86_400
LOST_AFTER_S = 60.0  # on an unreachable agent
ITEM_BYTES = 70  # A spec's variable, URI or constraint is at most this much larger than a job's.

Text = Annotated[str, Meta(max_length=256)]


class Definition(Record, frozen=True, rename="camel", forbid_unknown_fields=True):
    """A job as a user submits it. Sizes are in MiB."""

    command: str | Annotated[tuple[str, ...], Meta(max_length=1000)] = ""  # A text runs in a shell.
    name: Text = ""
    key: Text = ""  # A second submission with this key returns the first job.
    array: str | int = ""
    max_parallel: Annotated[int, Meta(ge=0, le=1_000_000)] = 0  # 0: no limit.
    priority: Annotated[int, Meta(ge=0, le=100)] = 50
    retries: Annotated[int, Meta(ge=0, le=100)] = 0
    retry_delay_seconds: Annotated[float, Meta(ge=0, le=86_400)] = 10.0
    max_runtime_seconds: Annotated[float, Meta(ge=0, le=YEAR_S)] = 0.0  # 0: no limit.
    cpus: Annotated[float, Meta(ge=0.001, le=1_000_000)] = 1.0
    mem: Annotated[float, Meta(ge=1, le=1 << 30)] = 256.0
    disk: Annotated[float, Meta(ge=0, le=1 << 30)] = 0.0
    gpus: Annotated[int, Meta(ge=0, le=1024)] = 0
    constraints: Annotated[tuple[Text, ...], Meta(max_length=8)] = ()
    env: Annotated[dict[str, str | int], Meta(max_length=1000)] = msgspec.field(
        default_factory=dict
    )
    uris: Annotated[tuple[str, ...], Meta(max_length=64)] = ()
    image: Annotated[str, Meta(max_length=1024)] = ""
    user: Text = ""  # The Unix user. Empty: the agent's default.
    role: Text = ""  # Empty: the scheduler's first role at the time of the submission.


def need_of(job: Definition) -> Need:
    """Return the requirements of one attempt. Raises: ValueError for a bad constraint."""
    return _make_need(job.cpus, job.mem, job.disk, job.gpus, job.constraints)


@lru_cache(maxsize=4096)  # Many jobs have the same size, and share the result.
def _make_need(cpus: float, mem: float, disk: float, gpus: int, rules: tuple[str, ...]) -> Need:
    amounts = {"cpus": cpus * 1000, "mem": mem * MEBIBYTE, "disk": disk * MEBIBYTE}
    amounts["gpus"] = gpus * 1000
    resources = Resources({name: round(each) for name, each in amounts.items() if round(each)})
    return Need(resources, 0, tuple(each for text in rules for each in parse_constraints(text)))


def name_of(job: Definition) -> str:
    """Return the job's name, or else the name of its program."""
    words = job.command.split(maxsplit=1) if isinstance(job.command, str) else job.command
    program = (words[0] if words else job.image).rpartition("/")[2]
    return job.name or "".join(filter(str.isprintable, program[:64])) or "job"


def make_container(job: Definition) -> Container:
    """Return the container options of the job's tasks."""
    is_shell = bool(job.image and job.command and isinstance(job.command, str))
    return Container(image=Image(job.image, ignores_entrypoint=is_shell))


def estimate_spec_bytes(job: Definition) -> int:
    """Return the size of the part of the spec that depends on the job.

    Only running jobs have a spec, so the cluster's size bounds the total of the constant parts.
    """
    return stored_size(job) + ITEM_BYTES * (len(job.env) + len(job.uris) + len(job.constraints))


def make_spec(job: Definition, role: str) -> InstanceSpec:
    """Return the part of an attempt that is the same for all elements. The job must be valid."""
    command, need = job.command or (), need_of(job)
    task = TaskDescription(
        name=name_of(job),
        command=("/bin/sh", "-c", command) if isinstance(command, str) else command,
        resources=need.resources,
        environment=tuple(Variable(name, str(value)) for name, value in job.env.items()),
        uris=tuple(Uri(each, extract=True) for each in job.uris),
        user=job.user,
        completion_ns=round(job.max_runtime_seconds * 1e9),
        is_preemptible=True,
        container=make_container(job),
    )
    return InstanceSpec(
        (task,), constraints=need.constraints, role=role, restarts=False, unreachable_s=LOST_AFTER_S
    )
