"""What an operator may set of an agent: one TOML file, flags, and `--set key=value`."""

import ipaddress
import os
from collections.abc import Mapping, Sequence
from typing import Annotated, Literal

import msgspec

from protocol.messages.values import Attribute, StaticReservation
from protocol.model.task_permissions import fault_of_permission
from protocol.resources import check_name, parse_resources
from protocol.support.settings import ConfigError, load_settings

GIB = 1 << 30
ATTRIBUTES_MAX = 64
MACHINE = "machine"  # stands for the addresses that it has, whenever something is fetched
# What only this machine is to reach: itself, its neighbours on the wire, what clouds tell of it.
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
ALLOWED_MAX = 48  # masters take 64 words about an agent's isolation
PREFIX_MAX = 30  # of a subnet: the machine, and one container

Seconds = Annotated[float, msgspec.Meta(gt=0, le=86_400)]
Fraction = Annotated[float, msgspec.Meta(ge=0, le=1)]


class AgentConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One agent's settings. Addresses are `host:port`; what main detects is filled in here too."""

    config: str = ""  # the file that these settings are from, as its flag says
    masters: tuple[str, ...] = ("127.0.0.1:7000",)
    work_dir: str = "/var/lib/quorate/agent"
    listen: str = "0.0.0.0:0"  # port 0: a free one
    advertise: str = ""  # host under which others reach this agent; empty: detected
    hostname: str = ""  # empty: detected
    boot_id: str = ""  # of the machine's current boot; empty: detected
    resources: str = ""  # such as "cpus:4;mem:8GiB;ports:[31000-32000]"; empty: detected
    drain: bool = False  # end tasks that do not fit into less resources than before
    reserved: dict[str, str] = {}  # parts of them by role, such as "eng/search" = "cpus:2;mem:4GiB"
    disks: dict[str, str] = {}  # directories for volumes: a = "/data/1" is lent as disk.a
    mounts: dict[str, str] = {}  # file systems of their own, lent only whole: as mount.a
    attributes: str = ""  # such as "rack:r1;zone:a"
    cluster: str = ""  # empty: whichever the masters belong to
    principal: str = ""  # whose secret it shows the masters; empty: the first that may be an agent
    credentials: str = ""  # file of `principal secret [role,…]` lines
    insecure: bool = False  # believe every master and every operator
    user: str = ""  # of tasks that name none; empty: the agent's own
    backend: Literal["auto", "native", "process", "oci"] = "auto"
    oci_runtime: str = "runc"  # of the oci backend: its name or path
    oci_changes: str = ""  # file with a JSON merge patch of each config.json that the runtime gets
    allow: tuple[
        str, ...
    ] = ()  # what tasks may ask of their isolation (protocol/model/task_permissions.py)
    kill_grace_s: Seconds = 5.0  # from the polite to the forced end, where nobody chose another
    metrics: str = ""  # address of the Prometheus page; empty: none
    log_format: Literal["console", "json"] = "console"
    log_level: Literal["debug", "info", "warning", "error"] = "info"
    heartbeat_s: Seconds = 2.0
    silence_s: Seconds = 8.0  # a link without any frame for so long is dropped
    usage_interval_s: Seconds = 5.0
    slack: Literal["none", "fixed", "usage"] = "none"  # lent of what tasks hold and do not use
    slack_fixed: str = ""  # so much, such as "cpus:2;mem:4GiB"
    slack_margin: Fraction = 0.2  # of what a task holds, kept for it above its usual peak
    fetch_bytes_max: Annotated[int, msgspec.Meta(gt=0, le=1 << 50)] = 16 * GIB  # of one URI
    fetch_timeout_s: Seconds = 3600.0
    fetch_free_bytes_min: Annotated[int, msgspec.Meta(ge=0, le=1 << 50)] = GIB  # left on the disk
    fetch_cache_bytes: Annotated[int, msgspec.Meta(ge=0, le=1 << 50)] = 4 * GIB  # 0: no cache
    fetch_blocked: tuple[str, ...] = HOST_NETWORKS  # where nothing is fetched from; empty: anywhere
    fetch_redirects_max: Annotated[int, msgspec.Meta(ge=0, le=50)] = 10
    fetch_schemes: tuple[str, ...] = ()  # such as s3, by what is installed for fsspec
    fetch_proxy: str = ""  # http://host:port through which everything of the web is fetched
    output_bytes_max: Annotated[int, msgspec.Meta(ge=1 << 20, le=1 << 40)] = GIB // 4  # of each
    image_registry: str = "docker.io"  # of names without a host; also a place as oci:/srv/images
    image_logins: str = ""  # file with secrets for registries, as `docker login` writes it
    image_plain_registries: tuple[str, ...] = ()  # host:port of those that speak http
    secrets_dir: str = ""  # files for tasks: of a role in <role>/<name>, of all in <name>
    disk_interval_s: Seconds = 15.0  # between two looks at what tasks have on disk
    image_age_s: Annotated[float, msgspec.Meta(gt=0, le=1e9)] = 7 * 86_400.0  # unused; files, too
    disk_headroom: Annotated[float, msgspec.Meta(ge=0, lt=1)] = 0.1  # free part of the disk
    sandbox_age_s: Annotated[float, msgspec.Meta(gt=0, le=1e9)] = 86_400.0
    host_ports: Literal["given", "any"] = "given"  # on which tasks in its network may listen
    network_subnet: str = ""  # for containers with networks of their own; empty: a free one
    network_nameservers: tuple[str, ...] = ()  # that they ask; empty: those of the machine
    pids_max: Annotated[int, msgspec.Meta(ge=0, le=1 << 22)] = 4096  # of one container; 0: no limit

    @property
    def places(self) -> dict[str, str]:
        """The directories of disks beside the first, by what they are lent as."""
        disks = {f"disk.{name}": path for name, path in self.disks.items()}
        return disks | {f"mount.{name}": path for name, path in self.mounts.items()}

    @property
    def secrets(self) -> tuple[str, ...]:
        """What no task may see, also one that is root on the machine: it could be an operator."""
        paths = (self.config, self.credentials, self.secrets_dir, self.image_logins)
        return tuple(os.path.realpath(path) for path in paths if path)

    def checked(self) -> "AgentConfig":
        """Return this configuration when its settings fit together.

        Raises: ConfigError.
        """
        for problem in _problems(self):
            raise ConfigError(problem)
        return self


def load_config(
    path: str = "", flags: Mapping[str, object] | None = None, settings: Sequence[str] = ()
) -> AgentConfig:
    """Return the settings of a file, changed by flags, changed by `key=value` settings.

    Raises: ConfigError, naming the file, the key and what would be right.
    """
    return load_settings(AgentConfig, path, flags or {}, settings).checked()


def split_address(address: str, port_min: int = 1) -> tuple[str, int]:
    """Return host and port of `host:port`.

    Raises: ConfigError.
    """
    host, colon, port = address.rpartition(":")
    if not colon or not host or not port.isdecimal() or not port_min <= int(port) < 65_536:
        raise ConfigError(f"{address!r} is not host:port with a port from {port_min} to 65535")
    return host.strip("[]"), int(port)


def join_address(host: str, port: int) -> str:
    """Return `host:port`, with brackets around an IPv6 host."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def parse_attributes(text: str) -> tuple[Attribute, ...]:
    """Return the attributes of "rack:r1;zone:a", sorted by name.

    Raises: ConfigError.
    """
    found: dict[str, str] = {}
    for item in filter(None, (part.strip() for part in text.split(";"))):
        name, colon, value = (part.strip() for part in item.partition(":"))
        if not colon or not name or not value:
            raise ConfigError(f"attributes: {item!r} is not name:value")
        if name in found:
            raise ConfigError(f"attributes: {name} is given twice")
        found[name] = value
    if len(found) > ATTRIBUTES_MAX:
        raise ConfigError(f"attributes: {len(found)} are more than {ATTRIBUTES_MAX}")
    return tuple(Attribute(name, found[name]) for name in sorted(found))


def parse_reserved(texts: Mapping[str, str]) -> tuple[StaticReservation, ...]:
    """Return what is reserved for each role, sorted by it.

    Raises: ConfigError.
    """
    found = []
    for role, text in sorted(texts.items()):
        try:
            resources = parse_resources(text)
        except ValueError as error:
            raise ConfigError(f"reserved: {role}: {error}") from None
        if not role or not resources:
            raise ConfigError(f"reserved: {role or text!r}: name a role and resources for it")
        found.append(StaticReservation(role, resources))
    return tuple(found)


def split_flags(flag: str, form: str, texts: Sequence[str]) -> dict[str, str]:
    """Return flags such as eng/search=cpus:2;mem:4GiB by what is before the sign.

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
        found.append("masters: name at least one, as host:port")
    if not config.work_dir:
        found.append("work_dir: must name a directory")
    for key, addresses, port_min in (
        ("masters", config.masters, 1),
        ("listen", (config.listen,), 0),
        ("metrics", filter(None, (config.metrics,)), 0),
    ):
        for address in addresses:
            try:
                split_address(address, port_min)
            except ConfigError as error:
                found.append(f"{key}: {error}")
    try:
        if config.resources and not parse_resources(config.resources):
            found.append("resources: nothing is left to lend")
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
    found += _disk_problems(config)
    found += _network_problems(config)
    found += _slack_problems(config)
    found += _permission_problems(config)
    if bool(config.credentials) == config.insecure:
        found.append("credentials: give either --credentials FILE, or --insecure for a trial")
    if config.silence_s < 2 * config.heartbeat_s:
        found.append(f"silence_s: must be at least twice heartbeat_s ({config.heartbeat_s:g})")
    return found


def _disk_problems(config: AgentConfig) -> list[str]:
    found = []
    for name, path in config.places.items():
        if fault := check_name(name):
            found.append(f"disks: {name!r} cannot be lent: {fault}")
        if not path.startswith("/"):
            found.append(f"disks: {name}: {path!r} is no absolute path")
    if len(set(config.places.values())) < len(config.places):
        found.append("disks: a directory is given twice")
    return found


def _slack_problems(config: AgentConfig) -> list[str]:
    try:
        fixed = parse_resources(config.slack_fixed)
    except ValueError as error:
        return [f"slack_fixed: {error}"]
    if bool(fixed) != (config.slack == "fixed"):
        return ["slack_fixed: says how much with slack = fixed, and is for nothing else"]
    return []


def _network_problems(config: AgentConfig) -> list[str]:
    found, subnet = [], config.network_subnet
    try:
        if subnet and ipaddress.IPv4Network(subnet).prefixlen > PREFIX_MAX:
            found.append(f"network_subnet: {subnet} has no room for a container")
    except ValueError as error:
        found.append(f"network_subnet: {error}; give one such as 10.213.0.0/22")
    for server in config.network_nameservers:
        try:
            ipaddress.ip_address(server)
        except ValueError:
            found.append(f"network_nameservers: {server!r} is no address")
    return found


def _permission_problems(config: AgentConfig) -> list[str]:
    faults = {permission: fault_of_permission(permission) for permission in config.allow}
    found = [f"allow: {permission!r}: {fault}" for permission, fault in faults.items() if fault]
    if len(config.allow) > ALLOWED_MAX:
        found.append(f"allow: {len(config.allow)} permissions are more than {ALLOWED_MAX}")
    return found
