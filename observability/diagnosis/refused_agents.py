"""Report agents that the masters refuse, from a master's records and on the agent's host."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from observability.diagnosis.results import error, summarize, warning
from protocol.messages.operator import DiagnosticCheck
from protocol.support.text import count_of
from protocol.transport.refused_agents import RefusedAgent

NAME = "agent identity"
REMEDY = (
    "write a token from `quorate token create` to the agent's join_token_file, or correct its "
    "credentials file; stop an agent that was removed on purpose"
)


def check_refused_agents(refused: Sequence[RefusedAgent]) -> Iterator[DiagnosticCheck]:
    """Report the agents that a master has refused. Their names are not authenticated."""
    if refused:
        names = summarize(f"{each.name} at {each.host}" for each in refused)
        text = (
            f"refused the secret of {count_of(len(refused), 'agent')}, whose tasks may be running "
            f"unseen: {names}"
        )
        yield warning(NAME, text, REMEDY)


def check_refusal_file(path: Path) -> Iterator[DiagnosticCheck]:
    """Report the reason that this host's agent has recorded in `path` for being refused."""
    try:
        reason = path.read_text(encoding="utf-8", errors="replace").strip()
    except OSError:  # The agent is not refused, or only its own user can tell.
        return
    text = f"the masters refuse this host's agent, so its tasks run unseen: {reason}"
    yield error(NAME, text, REMEDY)
