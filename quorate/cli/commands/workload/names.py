"""Find the workload that a command's argument names."""

import re
from collections import Counter
from collections.abc import Sequence

from protocol.support.text import escape
from quorate.cli.client import run
from quorate.cli.commands.actions import CANDIDATES_MAX
from quorate.cli.commands.workload.queries import Located, query_workloads
from quorate.cli.target import CommandError, RefusedError, Target, UnknownNameError
from quorate.schedulers.kinds import WORKLOAD_KINDS

# NAME, KIND:NAME or KIND@FRAMEWORK:NAME
_NAME = re.compile(rf"(?:({'|'.join(WORKLOAD_KINDS)})(?:@([^:]+))?:)?(.*)", re.DOTALL)
NAME_CHARACTERS_MAX = 1024  # No workload has a longer name, and a request line is limited.


def find_workload(target: Target, name: str) -> Located | None:
    """Return the workload with this name. One that has ended counts only if no other matches.

    Raises: CommandError if the name is ambiguous.
    """
    match = _NAME.fullmatch(name)
    assert match is not None
    kind, framework_id, plain = match.groups()
    if len(plain) > NAME_CHARACTERS_MAX or not plain.isprintable():
        return None
    rows, omitted = run(query_workloads(target, [kind] if kind else [], {"name": plain}))
    rows = [each for each in rows if framework_id in (None, each.framework.framework_id)]
    if kind:  # The choices below must be unique, even if a batch job's name is a number.
        rows = [each for each in rows if each.workload.name == plain] or rows
    rows = [each for each in rows if not each.workload.is_ended] or rows
    if len(rows) > 1:
        choices = [f"  {escape(each)}" for each in qualified_names(rows)[:CANDIDATES_MAX]]
        if len(rows) + omitted > len(choices):
            choices.append("  and more; see `quorate workload list -a`")
        raise CommandError("\n".join([f"{name} is ambiguous; name one of", *choices]))
    return rows[0] if rows else None


def find_workload_instead(target: Target, name: str, error: CommandError) -> Located:
    """Return the workload with a name for which a command has failed.

    Raises: `error` if its cause is not an unknown name, or if no workload has the name either.
    """
    is_hidden = isinstance(error, RefusedError) and error.reason == "UNKNOWN_TASK"
    if not is_hidden and not isinstance(error, UnknownNameError):
        raise error
    if (found := find_workload(target, name)) is None:
        raise error
    return found


def qualified_names(rows: Sequence[Located]) -> list[str]:
    """Return `KIND:NAME` for each row, with its framework if several schedulers have the name."""
    counts = Counter((each.workload.kind, each.workload.name) for each in rows)
    return [
        f"{each.kind}@{framework.framework_id}:{each.name}"
        if counts[each.kind, each.name] > 1
        else f"{each.kind}:{each.name}"
        for each, framework, _ in rows
    ]
