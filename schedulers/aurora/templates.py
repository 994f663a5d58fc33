"""The templates that remain in a job until an instance starts, and the ports that they name."""

import re
from collections.abc import Mapping
from typing import Any

import msgspec

from schedulers.aurora.definition import Job
from schedulers.field_error import FieldError

DIGITS_MAX = 20  # of a port number with leading zeros; `int` fails on thousands of digits
PORT_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,62}")
LATE_REFERENCE = re.compile(
    rf"mesos\.instance|mesos\.hostname|thermos\.task_id|thermos\.ports\[({PORT_NAME.pattern})\]"
)
_TEMPLATE = re.compile(rf"\{{\{{({LATE_REFERENCE.pattern})\}}\}}")


def fill(value: Any, values: Mapping[str, object]) -> Any:
    """Return a JSON value in whose strings the templates are replaced."""
    if isinstance(value, dict):
        return {key: fill(each, values) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return [fill(each, values) for each in value]
    if isinstance(value, str):
        return _TEMPLATE.sub(lambda match: str(values.get(match[1], match[0])), value)
    return value


def resolve_ports(job: Job) -> dict[str, str | int]:
    """Map each port name of a job to the name of a port to allocate, or to a fixed number.

    Raises: FieldError if the aliases form a cycle.
    """
    aliases = job.announce.portmap if job.announce else {}
    text = msgspec.json.encode([job.task, job.health_check_config]).decode()
    referenced = [match[2] for match in _TEMPLATE.finditer(text) if match[2]]
    primary = [job.announce.primary_port] if job.announce else []
    resolved: dict[str, str | int] = {}
    for name in (*primary, *referenced, *aliases):
        chain = [name]
        while chain[-1] in aliases:
            chain.append(aliases[chain[-1]])
            if chain[-1] in chain[:-1]:
                raise FieldError("announce.portmap", f"{' -> '.join(chain)} is a cycle")
        target = chain[-1]
        if len(chain) > 1 and target.isdecimal():
            if len(target) > DIGITS_MAX:
                raise FieldError(f"announce.portmap.{name}", "a port number must be 1 to 65535")
            resolved[name] = int(target)
        else:
            resolved[name] = resolved[target] = target
    return resolved


def port_numbers(job: Job, allocated: Mapping[str, int]) -> dict[str, int]:
    """Return the number of each port name, including aliases, given the allocated ports."""
    return {
        name: target if isinstance(target, int) else allocated[target]
        for name, target in resolve_ports(job).items()
    }
