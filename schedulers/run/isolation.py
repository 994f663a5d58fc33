"""The isolation that a job asks for, from the words of the command line."""

import dataclasses
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from protocol.messages.values import HostPath, Isolation, ProcessLimit
from protocol.model.task_permissions import fault_of_isolation
from protocol.resources import parse_resources
from schedulers.run.errors import JobError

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
