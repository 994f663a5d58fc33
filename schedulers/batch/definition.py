"""The definition of a job, and the task that runs one of its attempts.

Definitions are stored, so a field is never renamed and a new field has a default.
"""

from dataclasses import replace
from functools import lru_cache
from typing import Annotated

import msgspec
from msgspec import Meta

from protocol.messages.values import Uri
from protocol.parsing.constraints import parse_constraints
from schedulers.sdk import InstanceSpec, SecretValue, TaskFields, TaskTemplate, stored_size
from schedulers.sdk.placement import Need
from schedulers.sdk.template import resources_of

YEAR_S = 365 * 86_400
LOST_AFTER_S = 60.0  # on an unreachable agent
ITEM_BYTES = 70  # An item of a list, such as a URI, is at most this much larger in a spec.

Text = Annotated[str, Meta(max_length=256)]


class Definition(TaskFields, frozen=True):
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
    env: Annotated[dict[str, str | int | SecretValue], Meta(max_length=1000)] = msgspec.field(
        default_factory=dict
    )
    uris: Annotated[tuple[str, ...], Meta(max_length=64)] = ()
    image: Annotated[str, Meta(max_length=1024)] = ""
    user: Text = ""  # The Unix user. Empty: the agent's default.
    role: Text = ""  # Empty: the default role at the time of the submission.


def need_of(job: Definition) -> Need:
    """Return the requirements of one attempt. Raises: ValueError for a bad constraint."""
    return _make_need(job.cpus, job.mem, job.disk, job.gpus, job.constraints)


@lru_cache(maxsize=4096)  # Many jobs have the same size, and share the result.
def _make_need(cpus: float, mem: float, disk: float, gpus: int, rules: tuple[str, ...]) -> Need:
    resources = resources_of(cpus, mem, disk, gpus)
    return Need(resources, 0, tuple(each for text in rules for each in parse_constraints(text)))


def name_of(job: Definition) -> str:
    """Return the job's name, or else the name of its program."""
    words = job.command.split(maxsplit=1) if isinstance(job.command, str) else job.command
    program = (words[0] if words else job.image).rpartition("/")[2]
    return job.name or "".join(filter(str.isprintable, program[:64])) or "job"


def template_of(job: Definition) -> TaskTemplate:
    """Return the task of the job's attempts."""
    env = job.env.items()
    return TaskTemplate(
        name=name_of(job),
        command=job.command,
        image=job.image,
        env={name: str(value) if isinstance(value, int) else value for name, value in env},
        user=job.user,
        resources=resources_of(job.cpus, job.mem, job.disk, job.gpus),
        uris=[Uri(each, extract=True) for each in job.uris],
        time_limit_s=job.max_runtime_seconds,
        fields=job,
    )


def estimate_spec_bytes(job: Definition) -> int:
    """Return the size of the part of the spec that depends on the job.

    Only running jobs have a spec, so the cluster's size bounds the total of the constant parts.
    """
    shared = (job.secrets, job.files, job.host_paths, job.devices)
    items = sum(map(len, (job.env, job.uris, job.constraints, *shared)))
    # A spec names both the source and the target of a host path.
    targets = stored_size(job.host_paths) if job.host_paths else 0
    return stored_size(job) + ITEM_BYTES * items + targets


def make_spec(job: Definition, role: str) -> InstanceSpec:
    """Return the part of an attempt that is the same for all elements. The job must be valid."""
    need = need_of(job)
    task = replace(template_of(job).describe(), resources=need.resources, is_preemptible=True)
    return InstanceSpec(
        (task,), constraints=need.constraints, role=role, restarts=False, unreachable_s=LOST_AFTER_S
    )
