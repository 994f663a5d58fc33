"""Find the faults of a definition that its types and bounds do not rule out."""

from collections.abc import Iterator, Sequence

import msgspec

from protocol.parsing.constraints import parse_constraints
from protocol.parsing.numbers import show
from schedulers.batch.arrays import parse_array
from schedulers.batch.definition import Definition, make_spec, template_of
from schedulers.sdk.validation import checked_spec

DEFINITION_BYTES_MAX = 64 << 10  # well below the masters' limit for a task
CONSTRAINTS_MAX = 8  # leaves room in a resource request for the scheduler's own constraints


def find_faults(job: Definition, roles: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the field and the description of each fault."""
    if len(msgspec.json.encode(job)) > DEFINITION_BYTES_MAX:
        fields = ("command", "env", "uris", "array", "files")
        largest = max(fields, key=lambda each: len(str(getattr(job, each))))
        yield largest, f"the job exceeds {DEFINITION_BYTES_MAX} bytes; fetch large input with uris"
    words = (job.command,) if isinstance(job.command, str) else job.command
    if not (words and words[0].strip()) and (job.command or not job.image):
        yield "command", "the job has no command; give a shell command or a list of arguments"
    for field in ("name", "key", "user"):
        if not getattr(job, field).isprintable():
            yield field, "it contains a control character; remove it"
    if job.role and job.role not in roles:
        yield "role", f"the scheduler lacks the role {show(job.role)}; use {' or '.join(roles)}"
    if job.array != "":
        try:
            parse_array(str(job.array))
        except ValueError as error:
            yield "array", str(error)
    elif job.max_parallel:
        yield "maxParallel", "it applies only to an array; set array, or remove this field"
    yield from ((each.field, each.problem) for each in template_of(job).problems())
    yield from _constraint_faults(job)


def _constraint_faults(job: Definition) -> Iterator[tuple[str, str]]:
    count = 0
    for index, text in enumerate(job.constraints):
        try:
            count += len(parse_constraints(text))
            checked_spec(make_spec(Definition("true", constraints=(text,)), ""), None)
        except ValueError as error:
            yield f"constraints[{index}]", str(error)
    if count > CONSTRAINTS_MAX:
        yield "constraints", f"there are {count} constraints; at most {CONSTRAINTS_MAX} are allowed"
