"""Constructors for the result of one check. Every problem comes with its remedy."""

from collections.abc import Iterable

from protocol.messages.operator import DiagnosticCheck

OK, WARNING, ERROR = "ok", "warning", "error"
EXAMPLES_MAX = 5


def ok(name: str, text: str) -> DiagnosticCheck:
    """Return the result of a check that passed."""
    return DiagnosticCheck(name, OK, text)


def warning(name: str, text: str, remedy: str) -> DiagnosticCheck:
    """Return a problem that weakens security, isolation or availability."""
    return DiagnosticCheck(name, WARNING, text, remedy)


def error(name: str, text: str, remedy: str) -> DiagnosticCheck:
    """Return a problem that keeps a part of the cluster from working, or soon will."""
    return DiagnosticCheck(name, ERROR, text, remedy)


def summarize(names: Iterable[str]) -> str:
    """Return the first few names in order, and the number of the others."""
    ordered = sorted(set(names))
    more = f" and {len(ordered) - EXAMPLES_MAX} more" if len(ordered) > EXAMPLES_MAX else ""
    return ", ".join(ordered[:EXAMPLES_MAX]) + more
