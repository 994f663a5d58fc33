"""Job keys, which have the form CLUSTER/ROLE/ENVIRONMENT/NAME, and the names of instances."""

import re

PART = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}")
PART_RULE = "use 1 to 64 letters, digits, `_`, `.` and `-`, and do not start with `.` or `-`"
INSTANCES_MAX = 4000
_RANGE = re.compile(r"([0-9]{1,9})(?:-([0-9]{1,9}))?")


def parse_key(text: str) -> tuple[str, list[int] | None]:
    """Split `KEY` or `KEY/0-2,5` into the key and the instance numbers. Raises: ValueError."""
    parts = text.strip().rstrip("/").split("/")
    if len(parts) not in (4, 5):
        raise ValueError(
            f"{text!r} is not a job key; expected CLUSTER/ROLE/ENVIRONMENT/NAME, such as "
            "devcluster/www-data/prod/hello"
        )
    for part in parts[:4]:
        if not PART.fullmatch(part):
            raise ValueError(f"{part!r} is not valid in a job key; {PART_RULE}")
    return "/".join(parts[:4]), _parse_numbers(parts[4]) if parts[4:] else None


def instance_name(key: str, number: int) -> str:
    """Return the name under which the SDK knows an instance of a job."""
    return f"{key}/{number}"


def number_of(name: str) -> int:
    """Return the number in an instance's name."""
    return int(name.rpartition("/")[2])


def _parse_numbers(text: str) -> list[int]:
    numbers: set[int] = set()
    for part in text.split(","):
        match = _RANGE.fullmatch(part.strip())
        first, last = (int(match[1]), int(match[2] or match[1])) if match else (0, -1)
        if not first <= last < INSTANCES_MAX:
            raise ValueError(
                f"{part!r} does not select instances; expected numbers below {INSTANCES_MAX} or "
                "ascending ranges, such as 0-2,5"
            )
        numbers.update(range(first, last + 1))
    return sorted(numbers)
