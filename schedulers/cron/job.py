"""A job's definition, in the JSON format of Chronos with a few additional fields.

Definitions are stored, so a field is never renamed and a new field has a default.
"""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from schedulers.cron.schedules import seconds_of
from schedulers.sdk.task_fields import SecretValue, TaskFields

MEGABYTES_MAX = 1 << 30
PARENTS_MAX = 1000
CONSTRAINTS_MAX = 15

Name = Annotated[str, Meta(max_length=128)]
Short = Annotated[str, Meta(max_length=256)]
Count = Annotated[int, Meta(ge=0, le=1_000_000)]
# The text has no `Meta`, because msgspec 0.22 crashes on one in a union with a fixed-length tuple.
Condition = tuple[Short, Short, Short] | str
Overlap = Literal["skip", "queue", "replace", "allow"]
MissedRuns = Literal["skip", "last", "all"]


class Definition(
    msgspec.Struct, frozen=True, rename="camel", omit_defaults=True, forbid_unknown_fields=True
):
    """Base class of a job and its parts."""


class EnvironmentVariable(Definition, frozen=True):
    """A variable in the environment of a job's tasks."""

    name: Short
    value: str


class Fetch(Definition, frozen=True):
    """A file that the agent downloads into the sandbox. The agent decides what it caches."""

    uri: Annotated[str, Meta(min_length=1, max_length=4096)]
    dest_path: Short = ""
    extract: bool = False
    executable: bool = False
    cache: bool = False


class HostVolume(Definition, frozen=True):
    """A directory of the agent's host that is mounted in the container."""

    container_path: Short
    host_path: Short
    mode: Literal["RO", "RW"] = "RW"


class JobContainer(Definition, frozen=True):
    """The image, the network and the mounts of a job's tasks."""

    type: Literal["DOCKER", "MESOS"] = "DOCKER"
    image: str = ""
    network: Literal["HOST", "BRIDGE"] = "HOST"
    volumes: tuple[HostVolume, ...] = ()
    force_pull_image: bool = False


class Job(TaskFields, frozen=True):
    """A command with either a schedule or parents. docs/guide/cron.md describes the fields."""

    name: Name
    command: str = ""
    shell: bool = True
    arguments: Annotated[tuple[str, ...], Meta(max_length=500)] = ()
    description: str = ""
    schedule: Short = ""
    schedule_time_zone: Short = ""
    parents: Annotated[tuple[Name, ...], Meta(max_length=PARENTS_MAX)] = ()
    epsilon: Short = "PT60S"
    missed_runs: MissedRuns = "skip"
    concurrent: bool = False
    overlap: Overlap | None = None
    retries: Annotated[int, Meta(ge=0, le=100)] = 2
    retry_delay: Short = "PT10S"
    retry_delay_max: Short = "PT10M"
    retry_lost: bool = False
    lost_after: Short = "PT5M"
    max_completion_time: Annotated[float, Meta(ge=0, le=10 * 365 * 86_400)] = 0
    disable_after_failures: Count = 0
    disabled: bool = False
    soft_error: bool = False
    high_priority: bool = False
    owner: Annotated[str, Meta(max_length=1024)] = ""
    owner_name: Short = ""
    cpus: Annotated[float, Meta(ge=0.001, le=1_000_000)] = 0.1
    mem: Annotated[float, Meta(ge=1, le=MEGABYTES_MAX)] = 128
    disk: Annotated[float, Meta(ge=0, le=MEGABYTES_MAX)] = 0
    role: Short = ""
    run_as_user: Short = ""
    environment_variables: Annotated[tuple[EnvironmentVariable, ...], Meta(max_length=1000)] = ()
    uris: Annotated[tuple[str, ...], Meta(max_length=32)] = ()
    fetch: Annotated[tuple[Fetch, ...], Meta(max_length=32)] = ()
    container: JobContainer | None = None
    constraints: Annotated[tuple[Condition, ...], Meta(max_length=CONSTRAINTS_MAX)] = ()
    data_processing_job_type: bool = False
    gpus: Annotated[int, Meta(ge=0, le=1_000_000)] = 0
    env: Annotated[dict[str, str | SecretValue], Meta(max_length=1000)] = msgspec.field(
        default_factory=dict
    )

    @property
    def window_s(self) -> float:
        """The time after a due time within which the run must start."""
        return seconds_of(self.epsilon)

    @property
    def overlap_policy(self) -> Overlap:
        """The policy for a run that is due while an earlier one has not ended."""
        if self.overlap is not None:
            return self.overlap
        if self.concurrent:
            return "allow"
        return "queue" if self.missed_runs == "all" else "skip"
