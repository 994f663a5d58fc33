"""Parse the check, isolation and network flags of `quorate run`."""

import dataclasses
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from protocol.messages.values import (
    Check,
    CheckKind,
    Container,
    Isolation,
    Network,
    ProcessLimit,
    PublishedPort,
)
from protocol.model.ranges import merge_ranges
from protocol.model.task_permissions import validate_isolation
from protocol.parsing.numbers import is_integer, show
from protocol.parsing.sizes import parse_bit_rate, parse_byte_rate
from protocol.resources import Resources
from schedulers.run.errors import JobError

# These equal the values that an agent uses for a check that does not set them.
CHECK_INTERVAL_S = 10
CHECK_TIMEOUT_S = 10
CHECK_FAILURES = 3

# A check always connects to its own task, so a URL may name only the local host.
FORM = re.compile(
    r"(http|https|tcp)(?::(?://(?:localhost|127\.0\.0\.1)(?=:\d):)?(\d{0,5})(/(?!/).*)?)?", re.ASCII
)


@dataclass(frozen=True, slots=True)
class CheckTiming:
    """The timing and failure threshold of checks. 0 selects the agent's default."""

    delay_s: float = 0
    interval_s: float = 0
    timeout_s: float = 0
    grace_s: float = 0
    failures_max: int = 0


DEFAULT_TIMING = CheckTiming()


def parse_checks(
    health: Sequence[str], readiness: Sequence[str], timing: CheckTiming
) -> tuple[Check, ...]:
    """Parse checks such as `tcp`, `http:8080/health` and `command:true`. Raises: ValueError."""
    return (
        *(_with_timing(_parse(text), timing, is_readiness=False) for text in health),
        *(_with_timing(_parse(text), timing, is_readiness=True) for text in readiness),
    )


def with_check_defaults(check: Check) -> Check:
    """Return the check with each unset value replaced by the agent's default."""
    return replace(
        check,
        interval_ns=check.interval_ns or CHECK_INTERVAL_S * 10**9,
        timeout_ns=check.timeout_ns or CHECK_TIMEOUT_S * 10**9,
        failures_max=check.failures_max or (1 if check.is_readiness else CHECK_FAILURES),
    )


def _with_timing(check: Check, timing: CheckTiming, *, is_readiness: bool) -> Check:
    return replace(
        check,
        is_readiness=is_readiness,
        delay_ns=int(timing.delay_s * 1e9),
        interval_ns=int(timing.interval_s * 1e9),
        timeout_ns=int(timing.timeout_s * 1e9),
        grace_ns=int(timing.grace_s * 1e9),
        failures_max=0 if is_readiness else timing.failures_max,
    )


def _parse(text: str) -> Check:
    kind, _, command = text.partition(":")
    if kind == "command" and command.strip():
        return Check(CheckKind.COMMAND, command=("/bin/sh", "-c", command))
    found = FORM.fullmatch(text)
    port = int(found[2] or 0) if found else 0
    if not found or port > 65_535 or (found[2] and not port) or (found[1] == "tcp" and found[3]):
        raise ValueError(
            f"invalid check {text!r}: use tcp:PORT, http:PORT/PATH, https:PORT/PATH or "
            "command:COMMAND; PORT defaults to the task's first port"
        )
    return Check(CheckKind[found[1].upper()], port=port, path=found[3] or "")


UNLIMITED = (1 << 64) - 1
NO_LIMIT = ("unlimited", "infinity", "-1")  # As in the shell, systemd and Docker.


@dataclass(frozen=True, slots=True)
class IsolationOptions:
    """The unvalidated isolation options from the command line."""

    capabilities: Sequence[str] = ()
    process_limits: Sequence[str] = ()
    no_seccomp: bool = False
    writable_root: bool = False
    pin: bool = False
    io_weight: int = 0
    read_max: str = ""
    write_max: str = ""


DEFAULT_ISOLATION = IsolationOptions()


def collect_options(given: Mapping[str, Any]) -> IsolationOptions:
    """Build the isolation options from the parsed command-line parameters."""
    names = [each.name for each in dataclasses.fields(IsolationOptions)]
    return IsolationOptions(**{name: given[name] for name in names if given[name] is not None})


def make_isolation(options: IsolationOptions) -> Isolation:
    """Validate the options and return a task's isolation settings. Raises: JobError."""
    isolation = Isolation(
        capabilities=tuple(name.upper().removeprefix("CAP_") for name in options.capabilities),
        is_unfiltered=options.no_seccomp,
        is_root_writable=options.writable_root,
        is_pinned=options.pin,
        process_limits=tuple(map(_parse_limit, options.process_limits)),
        io_weight=options.io_weight,
        read_bytes_max=_parse_rate("--read-disk-max", options.read_max, parse_byte_rate),
        write_bytes_max=_parse_rate("--write-disk-max", options.write_max, parse_byte_rate),
    )
    if error := validate_isolation(isolation):
        raise JobError(error)
    return isolation


def _parse_limit(text: str) -> ProcessLimit:
    name, _, amounts = text.partition("=")
    soft, _, hard = amounts.partition(":")
    words = [str(UNLIMITED) if each in NO_LIMIT else each for each in (soft, hard or soft)]
    if not all(is_integer(each) and int(each) <= UNLIMITED for each in words):
        raise JobError(f"--ulimit {text!r} is not of the form NOFILE=1024 or NOFILE=1024:4096")
    return ProcessLimit(name.upper().removeprefix("RLIMIT_"), *map(int, words))


PORT = re.compile(r"(?:(\d{1,5}):)?(\d{1,5})(?:/(tcp|udp))?", re.ASCII)
KINDS = ("host", "bridge")


def make_container(kind: str, publish: Sequence[str], receive_max: str, send_max: str) -> Container:
    """Return a container with these network settings. Ports or rate limits imply a bridge.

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
        receive_bits_max=_parse_rate("--receive-max", receive_max, parse_bit_rate),
        send_bits_max=_parse_rate("--send-max", send_max, parse_bit_rate),
    )
    return Container(network=network)


def find_ports(network: Network) -> tuple[Resources, int]:
    """Return the specific host ports to publish on, and the number of arbitrary ones."""
    named = {port.host_port for port in network.published if port.host_port}
    ranges = {"ports": merge_ranges((port, port) for port in named)} if named else {}
    return Resources(ranges=ranges), sum(not port.host_port for port in network.published)


def _parse_port(text: str) -> PublishedPort:
    found = PORT.fullmatch(text.lower())
    host_port, number = (int(found[1] or 0), int(found[2])) if found else (0, 0)
    if found is None or not 0 < number < 65_536 or host_port > 65_535:
        raise JobError(f"--publish {text!r} is not of the form 80, 53/udp or 31000:80")
    return PublishedPort(number, host_port, found[3] or "tcp")


def _parse_rate(option: str, text: str, parse: Callable[[str], int]) -> int:
    try:
        return parse(text) if text else 0
    except ValueError as error:
        raise JobError(f"{option} {show(text)}: {error}") from None
