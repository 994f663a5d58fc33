"""Print the results of `quorate doctor` and `quorate config check`."""

import json
import sys
import textwrap
from collections.abc import Sequence
from dataclasses import asdict
from typing import NamedTuple

from observability.diagnosis.results import ERROR, OK, WARNING
from protocol.messages.operator import DiagnosticCheck
from protocol.support.colors import paint, supports_colors
from protocol.support.tables import terminal_width
from protocol.support.text import count_of, escape

STYLES = {OK: "green", WARNING: "yellow", ERROR: "red"}
STATUS_WIDTH = len(WARNING)
TEXT_WIDTH_MIN = 30


class Report(NamedTuple):
    """The checks of one subject, such as a file, this host or a master."""

    subject: str
    checks: Sequence[DiagnosticCheck]


def print_report(reports: Sequence[Report], output: str, *, is_strict: bool) -> int:
    """Print the reports and return the exit status."""
    statuses = [check.status for report in reports for check in report.checks]
    errors, warnings = statuses.count(ERROR), statuses.count(WARNING)
    if output == "json":
        rows = [
            {"subject": report.subject, **asdict(check)}
            for report in reports
            for check in report.checks
        ]
        sys.stdout.write(json.dumps(rows, indent=2) + "\n")
    else:
        width = max((len(check.name) for each in reports for check in each.checks), default=0)
        for report in reports:
            sys.stdout.write(f"{escape(report.subject)}\n")
            sys.stdout.writelines(_format(check, width) for check in report.checks)
        sys.stdout.write(f"{count_of(errors, 'error')}, {count_of(warnings, 'warning')}\n")
    return int(bool(errors or (is_strict and warnings)))


def _format(check: DiagnosticCheck, name_width: int) -> str:
    style = STYLES.get(check.status, "") if supports_colors(sys.stdout) else ""
    status = paint(escape(check.status).ljust(STATUS_WIDTH), style)
    indent = STATUS_WIDTH + name_width + 6
    width = max(TEXT_WIDTH_MIN, terminal_width() - indent)
    paragraphs = [check.text, f"Remedy: {check.remedy}"] if check.remedy else [check.text]
    lines = [
        line
        for text in paragraphs
        for line in textwrap.wrap(
            escape(text), width, break_long_words=False, break_on_hyphens=False
        )
    ]
    body = ("\n" + " " * indent).join(lines)
    return f"  {status}  {escape(check.name):{name_width}}  {body}\n"
