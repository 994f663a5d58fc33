"""Translate the fields that apps and the containers of pods share, and refuse unsupported ones."""

from collections.abc import Sequence
from typing import Protocol

from msgspec.structs import replace

from protocol.messages.values import Check, CheckKind, Discovery, Uri
from protocol.resources import Resources
from schedulers.sdk import PortSpec
from schedulers.services.definitions.common import Artifact, ResourceLimits
from schedulers.services.errors import Invalid

MIB = 1 << 20
UNITS = {"cpus": 1000, "mem": MIB, "disk": MIB, "gpus": 1000}
UNLIMITED = {"cpus": 4096, "mem": 1 << 30}  # more than any agent has
ARTIFACTS_MAX = 64
CHECKS_MAX = 8
PORTS_MAX = 32  # The masters allow 64, and a port with both protocols counts twice.
FIRST_CHECK_S = 5  # With Marathon's default interval, a check at the very start would cost 60 s.


class Amounts(Protocol):
    """The resource fields of an app or a container."""

    @property
    def cpus(self) -> float: ...
    @property
    def mem(self) -> float: ...


class CheckTiming(Protocol):
    """The fields that the health checks of apps and pods share."""

    @property
    def grace_period_seconds(self) -> float: ...
    @property
    def interval_seconds(self) -> float: ...
    @property
    def timeout_seconds(self) -> float: ...
    @property
    def delay_seconds(self) -> float | None: ...
    @property
    def max_consecutive_failures(self) -> int: ...


def refuse(value: object, path: str, remedy: str) -> None:
    """Refuse the field at `path` if it is set. Raises: Invalid."""
    if value:
        raise Invalid(path, f"this field is not supported; {remedy}")


def nanoseconds(seconds: float | None) -> int:
    """Convert seconds to nanoseconds, and None to 0."""
    return round((seconds or 0) * 1e9)


def translate_resources(amounts: Amounts, path: str = "") -> Resources:
    """Return the resources of one task. Raises: Invalid."""
    scalars = {name: round(getattr(amounts, name) * unit) for name, unit in UNITS.items()}
    for name, least in (("cpus", 0.001), ("mem", 1)):
        if getattr(amounts, name) < least:
            raise Invalid(f"{path}/{name}", f"it must be at least {least}")
    if scalars["gpus"] % UNITS["gpus"]:
        raise Invalid(f"{path}/gpus", "it must be a whole number")
    return Resources({name: amount for name, amount in scalars.items() if amount})


def translate_limits(limits: ResourceLimits | None, amounts: Amounts) -> Resources:
    """Return the limits up to which a task may exceed its resources. Raises: Invalid."""
    scalars = {}
    for name, most in UNLIMITED.items():
        if limits is None or (limit := getattr(limits, name)) is None:
            continue
        limit = most if limit == "unlimited" else limit
        if limit < getattr(amounts, name):
            raise Invalid(f"/resourceLimits/{name}", f"it must be at least {name}")
        scalars[name] = round(limit * UNITS[name])
    return Resources(scalars)


def translate_artifacts(artifacts: Sequence[Artifact], path: str) -> tuple[Uri, ...]:
    """Return the files to fetch. Raises: Invalid."""
    if len(artifacts) > ARTIFACTS_MAX:
        raise Invalid(path, f"at most {ARTIFACTS_MAX} files are allowed")
    uris = []
    for index, each in enumerate(artifacts):
        name = each.dest_path or each.output_file or ""
        if not each.uri.isprintable():
            raise Invalid(f"{path}({index})/uri", "it contains a control character")
        if "/" in name or name in (".", "..") or not name.isprintable() or len(name.encode()) > 255:
            raise Invalid(f"{path}({index})/destPath", "it must be a file name without a directory")
        uris.append(Uri(each.uri, each.extract and not each.executable, each.executable, name))
    return tuple(uris)


def check_http_path(path: str | None) -> str:
    """Return the path of an HTTP check with a leading slash. Raises: Invalid."""
    path = path or "/"
    if len(path) > 1000 or not path.isascii() or not path.isprintable() or " " in path:
        raise Invalid("/path", "it must be at most 1000 ASCII characters, without spaces")
    return path if path.startswith("/") else f"/{path}"


def health_check(
    kind: CheckKind,
    timing: CheckTiming,
    *,
    command: tuple[str, ...] = (),
    port: int = 0,
    path: str = "",
) -> Check:
    """Return a health check. One that must never kill the task becomes a readiness check."""
    delay_s = timing.delay_seconds
    return Check(
        kind,
        is_readiness=timing.max_consecutive_failures == 0,
        command=command,
        port=port,
        path=path,
        delay_ns=nanoseconds(
            min(timing.interval_seconds, FIRST_CHECK_S) if delay_s is None else delay_s
        ),
        interval_ns=nanoseconds(timing.interval_seconds),
        timeout_ns=nanoseconds(timing.timeout_seconds),
        grace_ns=nanoseconds(timing.grace_period_seconds),
        failures_max=timing.max_consecutive_failures,
    )


def discovery_of(service_id: str) -> Discovery:
    """Return the name under which the masters list the service: `web.shop` for `/shop/web`."""
    return Discovery(".".join(reversed(service_id.strip("/").split("/"))), "cluster")


def check_user(user: str | None) -> str:
    """Return the task's user. Raises: Invalid."""
    if user and (len(user) > 128 or not user.isprintable()):
        raise Invalid("/user", "it must be printable and at most 128 characters")
    return user or ""


def kill_grace_ns(seconds: float | None) -> int:
    """Return a grace period. An explicit 0 becomes 1 ns, since 0 selects the agent's default."""
    return 0 if seconds is None else max(1, nanoseconds(seconds))


def add_port(
    ports: list[PortSpec], port: PortSpec, protocols: Sequence[str], path: str
) -> PortSpec:
    """Append the port at `path` with these protocols, and return it. Raises: Invalid."""
    if len(ports) >= PORTS_MAX:
        raise Invalid(path, f"at most {PORTS_MAX} ports are allowed")
    if any(each.name == port.name for each in ports):
        raise Invalid(f"{path}/name", f"two ports have the name {port.name}")
    if port.number and any(each.number == port.number for each in ports):
        raise Invalid(path, f"the host port {port.number} is listed twice")
    if "udp" in protocols:
        port = replace(port, protocol="udp" if set(protocols) == {"udp"} else "udp,tcp")
    ports.append(port)
    return port
