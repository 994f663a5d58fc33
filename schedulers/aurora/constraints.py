"""Translate Aurora's scheduling constraints: values, negation, `limit:N` and `dedicated`."""

from collections import Counter
from collections.abc import Iterable, Iterator

from protocol.messages.values import Constraint
from schedulers.aurora.definition import Job
from schedulers.field_error import FieldError
from schedulers.sdk import Launch

DEDICATED, LIMIT = "dedicated", "limit:"
CHARACTERS_MAX = 256
VALUES_MAX = 64


def value_constraints(job: Job) -> tuple[Constraint, ...]:
    """Return the constraints that do not depend on the job's other instances."""
    found = [] if DEDICATED in job.constraints else [Constraint(DEDICATED, is_negated=True)]
    for name, text in job.constraints.items():
        if _is_limit(text):
            found.append(Constraint(_attribute(name)))  # The agent must have the attribute.
        else:
            found.append(Constraint(_attribute(name), _values(text), text.lstrip()[:1] == "!"))
    return tuple(found)


def limit_constraints(job: Job, launches: Iterable[Launch]) -> Iterator[Constraint]:
    """Yield constraints that exclude the attribute values at which a `limit:N` is reached."""
    limits = {_attribute(name): _limit(t) for name, t in job.constraints.items() if _is_limit(t)}
    placed = list(launches) if limits else []
    for attribute, limit in limits.items():
        counts = Counter(value for each in placed for value in _values_of(each, attribute))
        if full := sorted(value for value, count in counts.items() if count >= limit):
            yield Constraint(attribute, tuple(full), is_negated=True)


def check_constraints(job: Job) -> None:
    """Raises: FieldError."""
    for name, text in job.constraints.items():
        field, values = f"constraints.{name}", _values(text)
        texts = (name, *values)
        if not all(0 < len(each) <= CHARACTERS_MAX and each.isprintable() for each in texts):
            rule = f"each name and value needs 1 to {CHARACTERS_MAX} printable characters"
            raise FieldError(field, f"expected 'a,b', '!a,b' or 'limit:N'; {rule}")
        if len(values) > VALUES_MAX:
            raise FieldError(field, f"a constraint has at most {VALUES_MAX} values")
        if _is_limit(text) and _limit(text) < 1:
            raise FieldError(field, f"{text!r} needs a whole number of at least 1, as in 'limit:1'")
        is_own = values[0].partition("/")[0] in (job.role, "*") and "!" not in text
        if name == DEDICATED and (len(values) > 1 or not is_own):
            raise FieldError(
                field, f"expected one value that starts with '{job.role}/', the role, or with '*/'"
            )


def _attribute(name: str) -> str:
    return "hostname" if name == "host" else name


def _is_limit(text: str) -> bool:
    return text.strip().startswith(LIMIT)


def _limit(text: str) -> int:
    number = text.strip().removeprefix(LIMIT).strip()
    return int(number) if number.isdecimal() and len(number) < 10 else 0


def _values(text: str) -> tuple[str, ...]:
    return tuple(each.strip() for each in text.strip().removeprefix("!").split(","))


def _values_of(launch: Launch, attribute: str) -> set[str]:
    values = {each.value for each in launch.attributes if each.name == attribute}
    return values or set(filter(None, [launch.value_of(attribute)]))
