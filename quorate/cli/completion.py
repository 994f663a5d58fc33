"""Complete the IDs of a cluster's objects in the user's shell."""

import re
from collections.abc import Callable

import typer

from quorate.cli.target import CommandError, find_target

TIMEOUT_S = 2.0  # The shell is blocked for this long if the masters do not respond.
# The zsh script evaluates the candidates, so only IDs without special characters are offered.
SAFE_ID = re.compile(r"[\w./:@+-]+", re.ASCII)


def complete_ids(subject: str) -> Callable[[typer.Context, str], list[str]]:
    """Return a Typer `autocompletion` function for a kind of object, such as "tasks"."""

    def complete(context: typer.Context, incomplete: str) -> list[str]:
        import asyncio

        from protocol.errors import QuorateError
        from quorate.cli.client import run
        from quorate.cli.commands.lists import fetch
        from quorate.cli.output.identity import names_of

        given = context.params
        try:
            target = find_target(
                given.get("masters") or "",
                given.get("credentials") or "",
                bool(given.get("insecure")),
            )
            _, views = run(asyncio.wait_for(fetch(subject, target), TIMEOUT_S))
        except (CommandError, QuorateError, OSError):
            return []
        # Offer each object once, under the first of its names that matches.
        matches = (
            next((name for name in names_of(view) if name.startswith(incomplete)), "")
            for view in views
        )
        return [name for name in dict.fromkeys(matches) if SAFE_ID.fullmatch(name)]

    return complete
