"""The schema of Marathon's app definition. Translation refuses the fields that it cannot honor."""

from typing import Annotated, Any, Literal

from msgspec import Meta, field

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
)

Protocol = Literal["tcp", "udp", "udp,tcp", "tcp,udp"]


class PortDefinition(Part, frozen=True):
    port: PortNumber = 0  # The service port, and with `requirePorts` also the host port.
    protocol: Protocol = "tcp"
    name: str | None = None
    labels: Labels = field(default_factory=dict)


class PortMapping(Part, frozen=True):
    container_port: PortNumber = 0
    host_port: PortNumber = 0
    service_port: PortNumber = 0
    protocol: Protocol = "tcp"
    name: str | None = None
    labels: Labels = field(default_factory=dict)
    network_names: tuple[str, ...] | None = None


class Docker(Part, frozen=True):
    image: Annotated[str, Meta(min_length=1)]
    force_pull_image: bool = False  # The agent resolves the tag at every launch.
    privileged: bool = False
    parameters: tuple[Any, ...] = ()
    credential: Any = None
    pull_config: Any = None
    # The next two fields are older spellings of `networks` and `container.portMappings`.
    network: Literal["HOST", "BRIDGE", "USER", "NONE"] | None = None
    port_mappings: tuple[PortMapping, ...] | None = None


class Volume(Part, frozen=True):
    container_path: str
    host_path: str | None = None
    mode: Literal["RW", "RO"] = "RW"
    persistent: Persistent | None = None
    secret: str | None = None
    external: Any = None


class Container(Part, frozen=True):
    type: Literal["DOCKER", "MESOS"] = "DOCKER"
    docker: Docker | None = None
    port_mappings: tuple[PortMapping, ...] | None = None
    volumes: tuple[Volume, ...] = ()
    appc: Any = None
    linux_info: Any = None


class CheckCommand(Part, frozen=True):
    value: str


class HealthCheck(Part, frozen=True):
    protocol: Literal[
        "HTTP", "HTTPS", "TCP", "COMMAND", "MESOS_HTTP", "MESOS_HTTPS", "MESOS_TCP"
    ] = "HTTP"
    path: str | None = None
    port_index: Annotated[int, Meta(ge=0)] | None = None
    port: PortNumber | None = None
    command: CheckCommand | None = None
    grace_period_seconds: Seconds = 300
    interval_seconds: Interval = 60
    timeout_seconds: Interval = 20
    delay_seconds: Seconds | None = None
    max_consecutive_failures: Failures = 3
    ignore_http1xx: bool | None = field(default=None, name="ignoreHttp1xx")
    ip_protocol: Literal["IPv4", "IPv6"] | None = None


class ReadinessCheck(Part, frozen=True):
    name: str = "readinessCheck"
    protocol: Literal["HTTP", "HTTPS"] = "HTTP"
    path: str = "/"
    port_name: str = "http-api"
    interval_seconds: Interval = 30
    timeout_seconds: Interval = 10
    http_status_codes_for_ready: tuple[int, ...] = (200,)
    preserve_last_response: bool = False


class Residency(Part, frozen=True):
    relaunch_escalation_timeout_seconds: int = 3600
    task_lost_behavior: Literal["WAIT_FOREVER", "RELAUNCH_AFTER_TIMEOUT"] = "WAIT_FOREVER"


class App(TaskPart, frozen=True):
    """A number of equal long-running tasks."""

    id: str = ""
    cmd: str | None = None
    args: tuple[str, ...] | None = None
    user: str | None = None
    env: Environment = field(default_factory=dict)
    instances: Count = 1
    cpus: Amount = 1
    mem: Amount = 128
    disk: Amount = 0
    gpus: Amount = 0
    resource_limits: ResourceLimits | None = None
    constraints: tuple[tuple[str, ...], ...] = ()
    fetch: tuple[Artifact, ...] = ()
    container: Container | None = None
    networks: tuple[Network, ...] = ()
    port_definitions: tuple[PortDefinition, ...] | None = None
    require_ports: bool = False
    health_checks: tuple[HealthCheck, ...] = ()
    readiness_checks: tuple[ReadinessCheck, ...] = ()
    dependencies: tuple[str, ...] = ()
    upgrade_strategy: UpgradeStrategy | None = None
    unreachable_strategy: Unreachable = None
    backoff_seconds: Seconds = 1
    backoff_factor: Factor = 1.15
    max_launch_delay_seconds: Seconds = 300
    kill_selection: KillSelection = "YOUNGEST_FIRST"
    task_kill_grace_period_seconds: Seconds | None = None
    labels: Labels = field(default_factory=dict)
    secrets: dict[str, Secret] = field(default_factory=dict)
    role: str | None = None
    accepted_resource_roles: tuple[str, ...] | None = None
    residency: Residency | None = None
    tty: bool | None = None
    executor: str = ""
    store_urls: tuple[str, ...] | None = None
    ip_address: Any = None
    check: Any = None
    # The next two fields are older spellings of `portDefinitions` and `fetch`.
    ports: tuple[PortNumber, ...] | None = None
    uris: tuple[Annotated[str, Meta(min_length=1, max_length=4096)], ...] | None = None

    @property
    def port_mappings(self) -> tuple[PortMapping, ...]:
        """The ports of an app with a bridge network."""
        return (self.container.port_mappings if self.container else None) or ()

    @property
    def port_entries(self) -> tuple[PortMapping | PortDefinition, ...]:
        """The ports of an app with either kind of network."""
        return self.port_mappings or self.port_definitions or ()

    @property
    def service_ports(self) -> tuple[int, ...]:
        """The ports at which load balancers offer the app. 0: not assigned yet."""
        mapped = tuple(each.service_port for each in self.port_mappings)
        return mapped or tuple(each.port for each in self.port_definitions or ())

    @property
    def has_volumes(self) -> bool:
        """Whether the app has a persistent volume."""
        return self.container is not None and any(
            each.persistent for each in self.container.volumes
        )
