"""Parse the job keys in the arguments of `quorate aurora`."""

from typing import Any

from quorate.cli.target import MisuseError
from schedulers.aurora.keys import parse_key

Json = dict[str, Any]
JOBS = "/v1/jobs"


def read_selection(text: str) -> tuple[str, list[int] | None]:
    """Return a key and the instances that follow it. Raises: MisuseError."""
    try:
        return parse_key(text)
    except ValueError as error:
        raise MisuseError(str(error)) from None


def read_key(text: str) -> str:
    """Return a key that selects no instances. Raises: MisuseError."""
    key, numbers = read_selection(text)
    if numbers is not None:
        raise MisuseError(f"this command applies to the whole job; use the key {key}")
    return key
