"""Marathon's pod definition: its schema and its defaults."""

from typing import Annotated, Any, Literal

from msgspec import Meta, field
from msgspec.structs import replace

from schedulers.services.definitions import ids
from schedulers.services.definitions.common import (
    Amount,
    Artifact,
    Count,
    Environment,
    Factor,
    Failures,
    Interval,
    KillSelection,
    Labels,
    Network,
    Part,
    Persistent,
    PortNumber,
    ResourceLimits,
    Seconds,
    Secret,
    TaskPart,
    Unreachable,
    UpgradeStrategy,
    default_unreachable,
    default_upgrade,
)
from schedulers.services.definitions.decoding import convert, fields_of
from schedulers.services.definitions.short_names import expand_pod

Name = Annotated[str, Meta(pattern=r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?\Z", max_length=63)]


class Command(Part, frozen=True):
    shell: str | None = None
    argv: tuple[str, ...] | None = None


class Exec(Part, frozen=True):
    command: Command
    override_entrypoint: bool | None = None


class Resources(Part, frozen=True):
    cpus: Amount = 1
    mem: Amount = 128
    disk: Amount = 0
    gpus: Amount = 0


class Endpoint(Part, frozen=True):
    name: Name
    container_port: PortNumber | None = None
    host_port: PortNumber | None = None
    protocol: tuple[Literal["tcp", "udp", "http", "https"], ...] = ("tcp",)
    labels: Labels = field(default_factory=dict)
    network_names: tuple[str, ...] | None = None


class Image(Part, frozen=True):
    id: Annotated[str, Meta(min_length=1)]
    kind: Literal["DOCKER", "APPC"] = "DOCKER"
    force_pull: bool | None = None
    pull_config: Any = None


class HttpProbe(Part, frozen=True):
    endpoint: str
    path: str | None = None
    scheme: Literal["HTTP", "HTTPS"] = "HTTP"


class TcpProbe(Part, frozen=True):
    endpoint: str


class HealthCheck(Part, frozen=True):
    http: HttpProbe | None = None
    tcp: TcpProbe | None = None
    exec: Exec | None = None
    grace_period_seconds: Seconds = 300
    interval_seconds: Interval = 60
    timeout_seconds: Interval = 20
    delay_seconds: Seconds | None = None
    max_consecutive_failures: Failures = 3


class VolumeMount(Part, frozen=True):
    name: str
    mount_path: str
    read_only: bool = False


class Lifecycle(Part, frozen=True):
    kill_grace_period_seconds: Seconds | None = None


class Container(TaskPart, frozen=True):
    name: Name
    resources: Resources
    exec: Exec | None = None
    image: Image | None = None
    resource_limits: ResourceLimits | None = None
    endpoints: tuple[Endpoint, ...] = ()
    environment: Environment = field(default_factory=dict)
    user: str | None = None
    health_check: HealthCheck | None = None
    volume_mounts: tuple[VolumeMount, ...] = ()
    artifacts: tuple[Artifact, ...] = ()
    labels: Labels = field(default_factory=dict)
    lifecycle: Lifecycle | None = None
    tty: bool | None = None
    linux_info: Any = None
    check: Any = None


class Volume(Part, frozen=True):
    """A host path, a secret, a persistent volume, or else a directory that the containers share."""

    name: Name
    host: str | None = None
    secret: str | None = None
    persistent: Persistent | None = None


class Scaling(Part, frozen=True):
    kind: Literal["fixed"] = "fixed"
    instances: Count = 1
    max_instances: int | None = None


class Backoff(Part, frozen=True):
    backoff: Seconds = 1
    backoff_factor: Factor = 1.15
    max_launch_delay: Seconds = 300


class Constraint(Part, frozen=True):
    field_name: str
    operator: str
    value: str | None = None


class Placement(Part, frozen=True):
    constraints: tuple[Constraint, ...] = ()
    accepted_resource_roles: tuple[str, ...] = ()


class Scheduling(Part, frozen=True):
    backoff: Backoff = Backoff()
    upgrade: UpgradeStrategy | None = None
    placement: Placement = Placement()
    kill_selection: KillSelection = "YOUNGEST_FIRST"
    unreachable_strategy: Unreachable = None


class Pod(TaskPart, frozen=True):
    """A number of equal groups of containers. Each group starts and ends together on one agent."""

    containers: Annotated[tuple[Container, ...], Meta(min_length=1, max_length=64)]
    id: str = ""
    user: str | None = None
    environment: Environment = field(default_factory=dict)
    labels: Labels = field(default_factory=dict)
    secrets: dict[str, Secret] = field(default_factory=dict)
    volumes: tuple[Volume, ...] = ()
    networks: tuple[Network, ...] = ()
    scaling: Scaling = Scaling()
    scheduling: Scheduling = Scheduling()
    role: str | None = None
    executor_resources: Resources | None = None  # A pod has no executor, so it needs none.
    linux_info: Any = None
    legacy_shared_cgroups: bool | None = None

    @property
    def instances(self) -> int:
        """The number of instances."""
        return self.scaling.instances

    @property
    def has_volumes(self) -> bool:
        """Whether the pod has a persistent volume."""
        return any(each.persistent for each in self.volumes)


def read_pod(document: object, base: str = ids.ROOT) -> Pod:
    """Return the canonical form of a pod in the group `base`. Raises: Invalid."""
    pod = convert(expand_pod(fields_of(document, ("version",))), Pod)
    given, has_volumes = pod.scheduling, pod.has_volumes
    scheduling = replace(
        given,
        upgrade=given.upgrade or default_upgrade(has_volumes=has_volumes),
        unreachable_strategy=given.unreachable_strategy
        or default_unreachable(has_volumes=has_volumes),
    )
    return replace(
        pod,
        id=ids.resolve_service(pod.id, base),
        networks=pod.networks or (Network("host"),),
        scheduling=scheduling,
    )
