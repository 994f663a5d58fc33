"""Print a list from a scheduler's API in the format that `-o` selects."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import typer

from protocol.support.tables import Column, print_table
from protocol.support.text import escape


def print_list(
    columns: Sequence[Column], items: Sequence[Any], form: str, styles: Mapping[str, str]
) -> None:
    """Print the items as `table`, `wide`, `json` or `name`. The first column holds the name."""
    if form == "json":
        typer.echo(json.dumps(items, indent=2))
    elif form == "name":
        for item in items:
            typer.echo(escape(columns[0].cell(item, 0)))
    elif form == "wide":
        print_table([replace(each, shrinks=False) for each in columns], items, styles=styles)
    else:
        print_table(columns, items, styles=styles)
