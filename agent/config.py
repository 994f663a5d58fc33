"""Agent settings, read from a TOML file, flags and `--set key=value`, and their validation."""

import ipaddress
import os
from collections.abc import Mapping, Sequence
from typing import Annotated, Literal

import msgspec

from agent.paths import Paths
from agent.resource_settings import separate_reservations
from protocol.messages.values import Attribute, HostPath, Isolation, StaticReservation
from protocol.model.task_permissions import validate_isolation, validate_permission
from protocol.parsing.addresses import is_host, parse_address
from protocol.parsing.attributes import parse_attribute_list
from protocol.resources import check_name, parse_resources
from protocol.security.tls_config import TlsConfig
from protocol.support.settings import ConfigError, load_settings

GIB = 1 << 30
MACHINE = "machine"  # In `fetch_blocked`: all addresses that the host has at fetch time.
# Networks that tasks must not reach through the fetcher: the host itself, link-local neighbours and
# cloud metadata services.
HOST_NETWORKS = (
    MACHINE,
    "0.0.0.0/8",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "100.100.100.200/32",
    "::/127",
    "fe80::/10",
    "fd00:ec2::254/128",
)
ALLOWED_MAX = 48  # The master accepts at most 64 isolation entries per agent, including these.
PREFIX_MAX = 30  # The smallest subnet with addresses for the host and one container.

Seconds = Annotated[float, msgspec.Meta(gt=0, le=86_400)]
Fraction = Annotated[float, msgspec.Meta(ge=0, le=1)]


class AgentConfig(TlsConfig, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The settings of one agent. `agent.main.detect` fills in those that default to detection."""

    config: str = ""  # Path of the TOML file that the settings were read from. `--config` sets it.
    # Addresses (host:port) of all masters.
    masters: tuple[str, ...] = ("127.0.0.1:7000",)
    # Directory for the agent's checkpoint, sandboxes, images and volumes.
    work_dir: str = "/var/lib/quorate/agent"
    # Address (host:port) of the agent's own server, which serves sandbox files, exec sessions and
    # usage. Port 0 reuses the previous port if it is free, and otherwise picks a free one.
    listen: str = "0.0.0.0:0"
    # Host name or IP address that clients use to reach this agent. If empty, the agent uses the
    # host of `listen` or, for a wildcard, the local address of its connections to the masters.
    advertise: str = ""
    # Host name that the agent registers with. If empty, the system's host name is used.
    hostname: str = ""
    # Identifier of the current boot, used to detect reboots. If empty, it is read from the kernel.
    boot_id: str = ""
    # Resources to offer, such as "cpus:4;mem:8GiB;ports:[31000-32000]". If empty, the agent detects
    # the host's CPUs, memory and disk and offers ports 31000-32000.
    resources: str = ""
    # If the running tasks exceed `resources` at startup, kill those that do not fit instead of
    # refusing to start.
    drain: bool = False
    # Static reservations: parts of `resources` for a role and its sub-roles, such as "eng/search" =
    # "cpus:2;mem:4GiB".
    reserved: dict[str, str] = {}
    # Additional disks for persistent volumes. The entry a = "/data/1" is offered as `disk.a`.
    disks: dict[str, str] = {}
    # Mounted file systems that each hold one persistent volume and are offered only as a whole. The
    # entry a = "/mnt/1" is offered as `mount.a`.
    mounts: dict[str, str] = {}
    # Attributes for placement constraints, such as "rack:r1;zone:a". At most 64 are allowed.
    attributes: str = ""
    # Name of the cluster that the masters must belong to. If empty, any name is accepted.
    cluster: str = ""
    # Principal that the agent authenticates as. If empty, it is the first principal in the
    # credentials file that may act as an agent.
    principal: str = ""
    # Path of the credentials file, which has one `principal secret [role,…]` entry per line.
    credentials: str = ""
    # Path of a file with a join token. The agent uses the token once to obtain its own principal,
    # and then needs neither this file nor `credentials`.
    join_token_file: str = ""
    # Disable authentication of masters and operators. For local testing only.
    insecure: bool = False
    # Unix user for tasks that do not specify one. If empty, tasks run as the agent's user.
    user: str = ""
    # Container backend: "native" (cgroups and namespaces), "process" (no isolation), "oci" (an
    # external runtime) or "auto" (native, as far as the host supports it).
    backend: Literal["auto", "native", "process", "oci"] = "auto"
    oci_runtime: str = "runc"  # Name or path of the runtime that the `oci` backend uses.
    # Path of a JSON merge patch that the `oci` backend applies to each container's config.json.
    oci_changes: str = ""
    # Permissions that tasks may request to relax their isolation: "capability:NAME", "unfiltered",
    # "writable-root", "pinned", "path:PATH[:ro]", "device:PATH" and "user:NAME". A trailing "*" is
    # a wildcard. At most 48 are allowed.
    allow: tuple[str, ...] = ()
    # Host folders that are mounted into every task at the same path, each as "PATH" or "PATH:ro".
    # Tasks need no permission in `allow` for them.
    default_mounts: tuple[str, ...] = ()
    # Seconds between the kill signal and SIGKILL, unless the task or the kill request sets its own
    # grace period.
    kill_grace_s: Seconds = 5.0
    # Address (host:port) that serves Prometheus metrics, `/health` and `/ready`. If empty, they are
    # not served.
    metrics: str = ""
    # Address (host:port) on which a gateway process serves the Mesos agent API. Port 0 picks a free
    # port. If empty, there is no gateway.
    http: str = ""
    # Principal that Mesos clients without credentials act as. Its secret must be in `credentials`.
    # If empty, clients must log in.
    http_anonymous: str = ""
    # Serve the Mesos agent API over plain HTTP even if the gateway otherwise requires HTTPS. The
    # secrets of Mesos clients then cross the network unencrypted.
    http_allow_plaintext: bool = False
    # Format of log lines: "console" for people or "json" for log collectors.
    log_format: Literal["console", "json"] = "console"
    # Lowest severity that is logged: "debug", "info", "warning" or "error".
    log_level: Literal["debug", "info", "warning", "error"] = "info"
    # Seconds between heartbeats on connections to the agent's own server.
    heartbeat_s: Seconds = 2.0
    # Seconds without any received frame after which a connection is closed. It must be at least
    # twice `heartbeat_s`.
    silence_s: Seconds = 8.0
    # Seconds between samples of the containers' resource usage.
    usage_interval_s: Seconds = 5.0
    # Estimator for oversubscription, which offers allocated but unused resources as revocable:
    # "none" disables it, "fixed" offers `slack_fixed`, and "usage" estimates from measured usage.
    slack: Literal["none", "fixed", "usage"] = "none"
    # Revocable resources to offer when `slack` is "fixed", such as "cpus:2;mem:4GiB".
    slack_fixed: str = ""
    # Fraction of a task's allocation that the "usage" estimator holds back above its usual peak.
    slack_margin: Fraction = 0.2
    # Maximum size in bytes of one fetched file or image layer, before and after extraction.
    fetch_bytes_max: Annotated[int, msgspec.Meta(gt=0, le=1 << 50)] = 16 * GIB
    # Seconds allowed for fetching all URIs of one task, and separately for pulling its image.
    fetch_timeout_s: Seconds = 3600.0
    # Free disk space in bytes that fetching must leave on the work directory's file system.
    fetch_free_bytes_min: Annotated[int, msgspec.Meta(ge=0, le=1 << 50)] = GIB
    # Capacity in bytes of the fetcher cache. 0 disables the cache.
    fetch_cache_bytes: Annotated[int, msgspec.Meta(ge=0, le=1 << 50)] = 4 * GIB
    # Networks (CIDR) that the fetcher refuses to connect to. "machine" stands for all addresses of
    # this host. An empty list allows every address.
    fetch_blocked: tuple[str, ...] = HOST_NETWORKS
    # Maximum number of HTTP redirects that the fetcher follows for one URI.
    fetch_redirects_max: Annotated[int, msgspec.Meta(ge=0, le=50)] = 10
    # Additional URI schemes to fetch through fsspec, such as "s3". The fsspec package for each
    # scheme must be installed.
    fetch_schemes: tuple[str, ...] = ()
    # Proxy (http://host:port) for all HTTP and HTTPS fetches. If empty, no proxy is used.
    fetch_proxy: str = ""
    # Path of a PEM file with CA certificates that URIs and registries may use, in addition to the
    # host's CAs.
    fetch_ca_file: str = ""
    # Maximum bytes kept of each task's stdout and of its stderr. The oldest output is discarded.
    output_bytes_max: Annotated[int, msgspec.Meta(ge=1 << 20, le=1 << 40)] = GIB // 4
    # Registry for image names without a host. It may be a local directory, as in oci:/srv/images.
    image_registry: str = "docker.io"
    # Path of a file with registry credentials, in the format that `docker login` writes.
    image_logins: str = ""
    # Registries (host:port) that are accessed over plain HTTP instead of HTTPS.
    image_plain_registries: tuple[str, ...] = ()
    # Directory of secret files for tasks: <role>/<name> is for one role, and <name> is for all.
    secrets_dir: str = ""
    disk_interval_s: Seconds = 15.0  # Seconds between scans of the tasks' disk usage.
    # Seconds after which an unused image or fetcher cache entry is deleted.
    image_age_s: Annotated[float, msgspec.Meta(gt=0, le=1e9)] = 7 * 86_400.0
    # Fraction of the work directory's file system that garbage collection tries to keep free.
    disk_headroom: Annotated[float, msgspec.Meta(ge=0, lt=1)] = 0.1
    # Seconds for which the sandbox of an ended task is kept. The newest 200 are kept longer, at
    # most 5,000 are kept, and low disk space removes them earlier.
    sandbox_age_s: Annotated[float, msgspec.Meta(gt=0, le=1e9)] = 86_400.0
    # Ports that a task in the host network may listen on: "given" allows only its allocated ports,
    # and "any" allows all.
    host_ports: Literal["given", "any"] = "given"
    # IPv4 subnet (CIDR) for containers with bridge networking. If empty, the agent chooses a
    # free /22 in 10.213.0.0/16.
    network_subnet: str = ""
    # DNS servers for containers with bridge networking. If empty, the host's servers are used.
    network_nameservers: tuple[str, ...] = ()
    # Maximum number of processes and threads in one container. 0 means no limit.
    pids_max: Annotated[int, msgspec.Meta(ge=0, le=1 << 22)] = 4096

    @property
    def disk_directories(self) -> dict[str, str]:
        """The directories of the additional disks, keyed by resource name."""
        disks = {f"disk.{name}": path for name, path in self.disks.items()}
        return disks | {f"mount.{name}": path for name, path in self.mounts.items()}

    @property
    def default_host_paths(self) -> tuple[HostPath, ...]:
        """The entries of `default_mounts`, with each folder before those below it."""
        parsed = map(_parse_default_mount, self.default_mounts)
        return tuple(sorted(parsed, key=lambda each: each.source))

    @property
    def secrets(self) -> tuple[str, ...]:
        """Paths to hide from every task, even a root task, because they grant operator access."""
        paths: tuple[str, ...] = (
            self.config,
            self.credentials,
            self.secrets_dir,
            self.image_logins,
        )
        paths += (self.join_token_file, str(Paths(self.work_dir).secret.parent))
        return tuple(os.path.realpath(path) for path in (*paths, *self.tls_secrets) if path)

    def checked(self) -> "AgentConfig":
        """Validate the settings and return them.

        Raises: ConfigError.
        """
        for problem in _problems(self):
            raise ConfigError(problem)
        return self


def load_config(
    path: str = "", flags: Mapping[str, object] | None = None, settings: Sequence[str] = ()
) -> AgentConfig:
    """Load the settings. Flags override the file, and `key=value` settings override flags.

    Raises: ConfigError, which names the file, the key and the expected value.
    """
    config = load_settings(AgentConfig, path, flags or {}, settings)
    try:
        resources, reserved = separate_reservations(config.resources, config.reserved)
    except ValueError as error:
        raise ConfigError(f"resources: {error}") from None
    return msgspec.structs.replace(config, resources=resources, reserved=reserved).checked()


def split_address(address: str, port_min: int = 1) -> tuple[str, int]:
    """Split `host:port` into the host and the port.

    Raises: ConfigError.
    """
    try:
        return parse_address(address, port_min)
    except ValueError as error:
        raise ConfigError(str(error)) from None


def join_address(host: str, port: int) -> str:
    """Return `host:port`, with brackets around an IPv6 host."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def parse_attributes(text: str) -> tuple[Attribute, ...]:
    """Parse attributes such as "rack:r1;zone:a" and sort them by name.

    Raises: ConfigError.
    """
    try:
        found = parse_attribute_list(text)
    except ValueError as error:
        raise ConfigError(f"attributes: {error}") from None
    return tuple(Attribute(name, found[name]) for name in sorted(found))


def parse_reserved(texts: Mapping[str, str]) -> tuple[StaticReservation, ...]:
    """Parse the static reservations and sort them by role.

    Raises: ConfigError.
    """
    found = []
    for role, text in sorted(texts.items()):
        try:
            resources = parse_resources(text)
        except ValueError as error:
            raise ConfigError(f"reserved: {role}: {error}") from None
        if not role or not resources:
            raise ConfigError(f"reserved: {role or text!r}: specify both a role and resources")
        found.append(StaticReservation(role, resources))
    return tuple(found)


def split_flags(flag: str, form: str, texts: Sequence[str]) -> dict[str, str]:
    """Parse the values of a repeated NAME=VALUE flag, such as eng/search=cpus:2, into a dict.

    Raises: ConfigError.
    """
    found: dict[str, str] = {}
    for text in texts:
        name, sign, value = text.partition("=")
        if not sign or name in found:
            problem = f"{name} is given twice" if sign else f"{text!r} is not {form}"
            raise ConfigError(f"{flag}: {problem}")
        found[name] = value
    return found


def _problems(config: AgentConfig) -> list[str]:
    found = []
    if not config.masters:
        found.append("masters: specify at least one address as host:port")
    if not config.work_dir:
        found.append("work_dir: must name a directory")
    for key, addresses, port_min in (
        ("masters", config.masters, 1),
        ("listen", (config.listen,), 0),
        ("metrics", filter(None, (config.metrics,)), 0),
        ("http", filter(None, (config.http,)), 0),
    ):
        for address in addresses:
            try:
                split_address(address, port_min)
            except ConfigError as error:
                found.append(f"{key}: {error}")
    try:
        if config.resources and not parse_resources(config.resources):
            found.append("resources: at least one resource must be greater than zero")
        parse_attributes(config.attributes)
        parse_reserved(config.reserved)
    except ConfigError as error:
        found.append(str(error))
    except ValueError as error:
        found.append(f"resources: {error}")
    for network in config.fetch_blocked:
        try:
            if network != MACHINE:
                ipaddress.ip_network(network)
        except ValueError as error:
            found.append(f"fetch_blocked: {error}; give networks such as 10.0.0.0/8, or {MACHINE}")
    if config.fetch_proxy and not config.fetch_proxy.startswith("http://"):
        found.append(f"fetch_proxy: {config.fetch_proxy!r} is not http://host:port")
    if config.fetch_ca_file and not os.path.isfile(config.fetch_ca_file):
        found.append(f"fetch_ca_file: {config.fetch_ca_file!r} is not a file; give a PEM file")
    if config.advertise and not is_host(config.advertise.strip("[]")):
        found.append(
            f"advertise: {config.advertise!r} is not a host name or IP address; "
            "set the port with `listen`"
        )
    found += _disk_problems(config)
    found += _mount_problems(config)
    found += _network_problems(config)
    found += _slack_problems(config)
    found += _permission_problems(config)
    found += config.tls_problems()
    has_secret = bool(config.credentials or config.join_token_file)
    has_joined = not config.insecure and os.path.exists(Paths(config.work_dir).secret)
    if (has_secret or has_joined) == config.insecure:
        found.append(
            "credentials: pass either --join-token-file FILE, --credentials FILE or, for local "
            "testing, --insecure"
        )
    if config.silence_s < 2 * config.heartbeat_s:
        found.append(f"silence_s: must be at least twice heartbeat_s ({config.heartbeat_s:g})")
    return found


def _disk_problems(config: AgentConfig) -> list[str]:
    found = []
    for name, path in config.disk_directories.items():
        if error_text := check_name(name):
            found.append(f"disks: invalid name {name!r}: {error_text}")
        if not path.startswith("/"):
            found.append(f"disks: {name}: {path!r} is not an absolute path")
    if len(set(config.disk_directories.values())) < len(config.disk_directories):
        found.append("disks: a directory is given twice")
    return found


def _parse_default_mount(text: str) -> HostPath:
    path = text.removesuffix(":ro") if text.endswith(":ro") else text.removesuffix(":rw")
    path = path.rstrip("/") or path
    return HostPath(path, path, is_read_only=text.endswith(":ro"))


def _mount_problems(config: AgentConfig) -> list[str]:
    mounts = config.default_host_paths
    if error_text := validate_isolation(Isolation(host_paths=mounts)):
        return [f"default_mounts: {error_text}"]
    found, paths = [], [each.source for each in mounts]
    private = (os.path.realpath(config.work_dir), "/proc", "/sys", "/dev")
    for path in dict.fromkeys(paths):
        if ":" in path:
            found.append(f"default_mounts: {path!r} is not of the form PATH or PATH:ro")
        if paths.count(path) > 1:
            found.append(f"default_mounts: {path} is given twice")
        found += [
            f"default_mounts: {path} overlaps {other}; choose another folder"
            for other in private
            if os.path.commonpath((path, other)) in (path, other)
        ]
    return found


def _slack_problems(config: AgentConfig) -> list[str]:
    try:
        fixed = parse_resources(config.slack_fixed)
    except ValueError as error:
        return [f"slack_fixed: {error}"]
    if bool(fixed) != (config.slack == "fixed"):
        return ["slack_fixed: is required with slack = fixed and not allowed otherwise"]
    return []


def _network_problems(config: AgentConfig) -> list[str]:
    found, subnet = [], config.network_subnet
    try:
        if subnet and ipaddress.IPv4Network(subnet).prefixlen > PREFIX_MAX:
            found.append(f"network_subnet: {subnet} is too small; use /{PREFIX_MAX} or larger")
    except ValueError as error:
        found.append(f"network_subnet: {error}; give one such as 10.213.0.0/22")
    for server in config.network_nameservers:
        try:
            ipaddress.ip_address(server)
        except ValueError:
            found.append(f"network_nameservers: {server!r} is not an IP address")
    return found


def _permission_problems(config: AgentConfig) -> list[str]:
    errors = {permission: validate_permission(permission) for permission in config.allow}
    found = [
        f"allow: {permission!r}: {error_text}"
        for permission, error_text in errors.items()
        if error_text
    ]
    if len(config.allow) > ALLOWED_MAX:
        found.append(
            f"allow: {len(config.allow)} permissions given, but the limit is {ALLOWED_MAX}"
        )
    return found
