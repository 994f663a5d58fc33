"""A job as the client sends it after evaluating a file. Fields have the names of Aurora's schema.

These records are stored, so a field is never renamed and a new field has a default.
"""

import hashlib
from typing import Annotated, Literal

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from schedulers.aurora.executor.plan import (
    Count,
    HealthCheck,
    HttpLifecycle,
    Positive,
    Section,
    Task,
)
from schedulers.aurora.keys import INSTANCES_MAX
from schedulers.sdk.task_fields import Texts

Tier = Literal["preferred", "preemptible", "revocable"]
Text = Annotated[str, Meta(min_length=1, max_length=256)]


class Choice(Section, frozen=True, tag_field="kind", tag=True):
    """One of several alternatives. `kind` holds the name of its class in the schema."""


class QueueUpdateStrategy(Choice, frozen=True):
    """Keeps this many instances updating at a time."""

    batch_size: Positive = 1


class BatchUpdateStrategy(Choice, frozen=True):
    """Starts a batch when the previous one is complete."""

    batch_size: Positive = 1
    autopause_after_batch: bool = False


class VariableBatchUpdateStrategy(Choice, frozen=True):
    """Uses batches of these sizes, and repeats the last size."""

    batch_sizes: Annotated[tuple[Positive, ...], Meta(min_length=1, max_length=100)]
    autopause_after_batch: bool = False


Strategy = QueueUpdateStrategy | BatchUpdateStrategy | VariableBatchUpdateStrategy


class UpdateConfig(Section, frozen=True):
    """The pace of an update and the failures that it tolerates."""

    batch_size: Positive = 1
    watch_secs: Count = 45
    max_per_shard_failures: Count = 0
    max_total_failures: Count = 0
    rollback_on_failure: bool = True
    wait_for_batch_completion: bool = False
    pulse_interval_secs: Positive | None = None
    sla_aware: bool = False
    update_strategy: Strategy | None = None

    @property
    def strategy(self) -> Strategy:
        """The strategy, which the two older fields select if none is given."""
        older = BatchUpdateStrategy if self.wait_for_batch_completion else QueueUpdateStrategy
        return self.update_strategy or older(self.batch_size)


class CountSlaPolicy(Choice, frozen=True):
    """This many instances must have been available for the duration."""

    count: Count
    duration_secs: Count


class PercentageSlaPolicy(Choice, frozen=True):
    """This percentage of the instances must have been available for the duration."""

    percentage: Annotated[float, Meta(ge=0, le=100)]
    duration_secs: Count


class CoordinatorSlaPolicy(Choice, frozen=True):
    """An HTTP service decides whether an instance may stop."""

    coordinator_url: Text
    status_key: Text = "drain"


class Parameter(Section, frozen=True):
    """An option of `docker run`."""

    name: str
    value: str


class Docker(Choice, frozen=True):
    """An image with options of `docker run`."""

    image: Text
    parameters: Annotated[tuple[Parameter, ...], Meta(max_length=32)] = ()


class DockerImage(Section, frozen=True):
    """An image in a registry."""

    name: Text
    tag: Text
    kind: Literal["DockerImage"] = "DockerImage"


class Volume(Section, frozen=True):
    """A directory of the host that is mounted in the container."""

    container_path: Text
    host_path: Text
    mode: Literal["RO", "RW"]


class Mesos(Choice, frozen=True):
    """An optional image with mounts."""

    image: DockerImage | None = None
    volumes: Annotated[tuple[Volume, ...], Meta(max_length=16)] = ()


class Announcer(Section, frozen=True):
    """Publishes the job's ports. `portmap` maps a name to another name or to a fixed number."""

    primary_port: str = "http"
    portmap: dict[str, str] = msgspec.field(default_factory=dict)


class Lifecycle(Section, frozen=True):
    """The requests that precede SIGTERM."""

    http: HttpLifecycle | None = None


class PartitionPolicy(Section, frozen=True):
    """Whether and when an instance on an unreachable agent is replaced."""

    reschedule: bool = True
    delay_secs: Count = 0


class Metadata(Section, frozen=True):
    """A label of the job's tasks."""

    key: Text
    value: Annotated[str, Meta(max_length=1024)]


class Job(Section, frozen=True):
    """A service, a batch job or a cron job."""

    cluster: str
    role: str
    environment: str
    name: str
    task: Task
    instances: Annotated[int, Meta(ge=1, le=INSTANCES_MAX)] = 1
    service: bool = False
    contact: Annotated[str, Meta(max_length=256)] = ""
    tier: Tier | None = None
    production: bool = False
    priority: Annotated[int, Meta(ge=-1_000_000, le=1_000_000)] = 0
    max_task_failures: Annotated[int, Meta(ge=-1, le=1_000_000)] = 1  # -1: no limit.
    constraints: Annotated[dict[str, str], Meta(max_length=12)] = msgspec.field(
        default_factory=dict
    )
    metadata: Annotated[tuple[Metadata, ...], Meta(max_length=60)] = ()
    cron_schedule: Annotated[str, Meta(max_length=256)] = ""
    cron_collision_policy: Literal["KILL_EXISTING", "CANCEL_NEW", "RUN_OVERLAP"] = "KILL_EXISTING"
    update_config: UpdateConfig = UpdateConfig()
    health_check_config: HealthCheck = HealthCheck()
    lifecycle: Lifecycle = Lifecycle(HttpLifecycle())
    announce: Announcer | None = None
    partition_policy: PartitionPolicy = PartitionPolicy()
    sla_policy: CountSlaPolicy | PercentageSlaPolicy | CoordinatorSlaPolicy | None = None
    container: Docker | Mesos | None = None
    # Aurora's schema lacks the next four fields. The two maps have secrets' names as values.
    secrets: Texts = ()
    secret_env: dict[str, Text] = msgspec.field(default_factory=dict)
    secret_files: dict[Text, Text] = msgspec.field(default_factory=dict)
    host_paths: Texts = ()

    @property
    def key(self) -> str:
        """The job key."""
        return f"{self.cluster}/{self.role}/{self.environment}/{self.name}"

    @property
    def effective_tier(self) -> Tier:
        """The tier, which `production` selects if none is given."""
        return self.tier or ("preferred" if self.production else "preemptible")

    def task_config(self) -> "Job":
        """Return the job without the fields whose change restarts no instance."""
        return replace(
            self,
            instances=1,
            update_config=UpdateConfig(),
            cron_schedule="",
            cron_collision_policy="KILL_EXISTING",
        )

    def version(self) -> str:
        """Return a short hash of `task_config`."""
        content = msgspec.json.encode(self.task_config(), order="sorted")
        return hashlib.sha256(content).hexdigest()[:12]
