"""`quorate audit`: list the changes and the task entries that the masters have recorded."""

from typing import Annotated

import typer

from quorate.cli.options import Output, on_cluster
from quorate.cli.target import Target

app = typer.Typer()


@app.command()
@on_cluster
def audit(
    target: Target,
    *,
    principal: Annotated[
        str,
        typer.Option(
            metavar="NAME", help="Show only this principal's records.", show_default="all"
        ),
    ] = "",
    since: Annotated[
        str,
        typer.Option(
            metavar="TIME",
            help="Show only records after this time, such as 2h or 2026-01-31T12:00Z.",
            show_default="the oldest record",
        ),
    ] = "",
    count: Annotated[
        int | None,
        typer.Option(
            "-n",
            "--tail",
            metavar="N",
            min=1,
            help="Show only the last N records.",
            show_default="all",
        ),
    ] = None,
    output: Output = "table",
) -> None:
    """List the audit trail, oldest first: each change, and each entry into a task."""
    from dataclasses import asdict

    from protocol.messages.operator import AuditRecords, ListAudit
    from protocol.support.tables import Column, print_table
    from quorate.cli.commands.access.requests import fetch_pages, print_json
    from quorate.cli.output.durations import format_time

    request = ListAudit(principal=principal, since_ns=_parse_since(since))
    pages = fetch_pages(target, request, AuditRecords, lambda page: str(page.records[-1].number))
    records = [record for page in pages for record in page.records][-count if count else 0 :]
    if output == "json":
        print_json([asdict(record) for record in records])
        return
    columns = (
        Column("TIME", lambda view, _: f"{format_time(view.stamp_ns)[:19]}Z"),
        Column("PRINCIPAL", lambda view, _: view.principal or "-"),
        Column("ACTION", lambda view, _: view.action),
        Column("ROLE", lambda view, _: view.role or "-"),
        # A line break in a recorded command must not look like another record.
        Column("DETAIL", lambda view, _: view.text.replace("\n", "\\n")),
    )
    print_table(columns, records)


def _parse_since(text: str) -> int:
    """Return the timestamp of a time or of a duration before now. Raises: MisuseError."""
    import time

    from protocol.parsing.durations import parse_duration_ns
    from quorate.cli.output.durations import parse_time

    if not text:
        return 0
    try:
        stamp_ns = time.time_ns() - parse_duration_ns(text)
    except ValueError:
        stamp_ns = parse_time("--since", text)
    return min(max(stamp_ns, 0), 2**63 - 1)
