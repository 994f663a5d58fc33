"""Checks as the command line writes them: `tcp`, `http:8080/health`, `command:test -f ready`."""

import dataclasses
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from protocol.messages.values import (
    Check,
    CheckKind,
    Container,
    HostPath,
    Isolation,
    Network,
    ProcessLimit,
    PublishedPort,
)
from protocol.model.ranges import merge_ranges
from protocol.model.task_permissions import fault_of_isolation
from protocol.resources import Resources, parse_resources
from schedulers.run.errors import JobError

# These equal the values that an agent uses for a check that does not set them.
CHECK_INTERVAL_S = 10
CHECK_TIMEOUT_S = 10
CHECK_FAILURES = 3

FORM = re.compile(r"(http|https|tcp)(?::(\d{0,5})(/.*)?)?")


@dataclass(frozen=True, slots=True)
class Pace:
    """When to ask, in seconds, and how often in vain; 0: as agents do."""

    delay_s: float = 0
    interval_s: float = 0
    timeout_s: float = 0
    grace_s: float = 0
    failures_max: int = 0


AS_AGENTS_DO = Pace()


def parse_checks(health: Sequence[str], readiness: Sequence[str], pace: Pace) -> tuple[Check, ...]:
    """Return what is asked by all of these texts. Raises: ValueError."""
    return (
        *(_paced(_parse(text), pace, is_readiness=False) for text in health),
        *(_paced(_parse(text), pace, is_readiness=True) for text in readiness),
    )


def _paced(check: Check, pace: Pace, *, is_readiness: bool) -> Check:
    return replace(
        check,
        is_readiness=is_readiness,
        delay_ns=int(pace.delay_s * 1e9),
        interval_ns=int(pace.interval_s * 1e9),
        timeout_ns=int(pace.timeout_s * 1e9),
        grace_ns=int(pace.grace_s * 1e9),
        failures_max=0 if is_readiness else pace.failures_max,
    )


def _parse(text: str) -> Check:
    kind, _, command = text.partition(":")
    if kind == "command" and command.strip():
        return Check(CheckKind.COMMAND, command=("/bin/sh", "-c", command))
    found = FORM.fullmatch(text)
    port = int(found[2] or 0) if found else 0
    if not found or port > 65_535 or (found[2] == "0") or (found[1] == "tcp" and found[3]):
        raise ValueError(
            f"check {text!r} is none of tcp:PORT, http:PORT/PATH, https:PORT/PATH and "
            "command:COMMAND; without a port it is the task's first"
        )
    return Check(CheckKind[found[1].upper()], port=port, path=found[3] or "")


UNLIMITED = (1 << 64) - 1


@dataclass(frozen=True, slots=True)
class IsolationOptions:
    """What the command line says, unchecked."""

    capabilities: Sequence[str] = ()
    devices: Sequence[str] = ()
    host_paths: Sequence[str] = ()
    process_limits: Sequence[str] = ()
    unfiltered: bool = False
    writable_root: bool = False
    pin: bool = False
    io_weight: int = 0
    read_max: str = ""
    write_max: str = ""


AS_USUAL = IsolationOptions()


def collect_options(given: Mapping[str, Any]) -> IsolationOptions:
    """Return the options among all that a command line gave."""
    names = [each.name for each in dataclasses.fields(IsolationOptions)]
    return IsolationOptions(**{name: given[name] for name in names if given[name] is not None})


def make_isolation(options: IsolationOptions) -> Isolation:
    """Return what each instance asks of its walls. Raises: JobError."""
    isolation = Isolation(
        capabilities=tuple(name.upper().removeprefix("CAP_") for name in options.capabilities),
        is_unfiltered=options.unfiltered,
        is_root_writable=options.writable_root,
        is_pinned=options.pin,
        host_paths=tuple(map(_parse_path, options.host_paths)),
        devices=tuple(options.devices),
        process_limits=tuple(map(_parse_limit, options.process_limits)),
        io_weight=options.io_weight,
        read_bytes_max=_parse_bytes("--read-disk-max", options.read_max),
        write_bytes_max=_parse_bytes("--write-disk-max", options.write_max),
    )
    if fault := fault_of_isolation(isolation):
        raise JobError(fault)
    return isolation


def _parse_path(text: str) -> HostPath:
    source, _, path = text.removesuffix(":ro").partition(":")
    return HostPath(source, path or source, is_read_only=text.endswith(":ro"))


def _parse_limit(text: str) -> ProcessLimit:
    name, sign, amounts = text.partition("=")
    soft, _, hard = amounts.partition(":")
    try:
        values = [UNLIMITED if each == "unlimited" else int(each) for each in (soft, hard or soft)]
    except ValueError:
        values = []
    if not sign or not values or not 0 <= min(values) <= max(values) <= UNLIMITED:
        raise JobError(f"--ulimit {text!r} is not of the form NOFILE=1024 or NOFILE=1024:4096")
    return ProcessLimit(name.upper().removeprefix("RLIMIT_"), *values)


def _parse_bytes(option: str, text: str) -> int:
    try:
        return parse_resources(f"disk:{text}").scalars.get("disk", 0) if text else 0
    except ValueError:
        raise JobError(f"{option} {text!r} is not an amount such as 20MiB, a second") from None


UNITS = {"": 1, "k": 10**3, "m": 10**6, "g": 10**9}
RATE = re.compile(r"(\d+(?:\.\d+)?)([kmg]?)(?:bit)?", re.IGNORECASE)
PORT = re.compile(r"(?:(\d{1,5}):)?(\d{1,5})(?:/(tcp|udp))?")
KINDS = ("host", "bridge")


def make_container(kind: str, publish: Sequence[str], receive_max: str, send_max: str) -> Container:
    """Return what each instance asks of its container; who publishes has a network of its own.

    Raises: JobError.
    """
    if kind == "own":  # The old name of "bridge".
        kind = "bridge"
    if kind not in ("", *KINDS):
        raise JobError(f"invalid --network {kind!r}: use {' or '.join(KINDS)}")
    needs_bridge = bool(publish or receive_max or send_max)
    if needs_bridge and kind == "host":
        raise JobError("--publish, --receive-max and --send-max need --network bridge")
    network = Network(
        is_own=needs_bridge or kind == "bridge",
        published=tuple(map(_parse_port, publish)),
        receive_bits_max=_parse_rate("--receive-max", receive_max),
        send_bits_max=_parse_rate("--send-max", send_max),
    )
    return Container(network=network)


def find_ports(network: Network) -> tuple[Resources, int]:
    """Return the ports of the machine that are to be published at, and how many more, whichever."""
    named = {port.host_port for port in network.published if port.host_port}
    ranges = {"ports": merge_ranges((port, port) for port in named)} if named else {}
    return Resources(ranges=ranges), sum(not port.host_port for port in network.published)


def _parse_port(text: str) -> PublishedPort:
    found = PORT.fullmatch(text)
    host_port, number = (int(found[1] or 0), int(found[2])) if found else (0, 0)
    if found is None or not 0 < number < 65_536 or host_port > 65_535:
        raise JobError(f"--publish {text!r} is not of the form 80, 53/udp or 31000:80")
    return PublishedPort(number, host_port, found[3] or "tcp")


def _parse_rate(option: str, text: str) -> int:
    if not text:
        return 0
    found = RATE.fullmatch(text.strip())
    if found is None:
        raise JobError(f"{option} {text!r} is not of the form 500k, 10M or 1.5G, in bits a second")
    return int(float(found[1]) * UNITS[found[2].lower()])
