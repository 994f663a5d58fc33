"""The options with which `fit` and `simulate` change agents and quotas."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from quorate.cli.target import CommandError, MisuseError

if TYPE_CHECKING:
    from quorate.planning.scenario import Scenario

PANEL = "What if"


def _repeatable(name: str, metavar: str, text: str) -> object:
    return typer.Option(name, metavar=metavar, help=f"{text} Repeatable.", rich_help_panel=PANEL)


Without = Annotated[
    list[str] | None,
    _repeatable(
        "--without",
        "EXPR",
        "Remove the agents that match, such as rack=r1, hostname~db-.* or agent=ID.",
    ),
]
AddAgents = Annotated[
    list[str] | None,
    _repeatable(
        "--add-agents",
        "SPEC",
        "Add agents, such as `4xcpus:16;mem:64GiB@rack:r9`. A number alone copies the resources "
        "that most agents have.",
    ),
]
Guarantees = Annotated[
    list[str] | None,
    _repeatable(
        "--guarantee",
        "ROLE=AMOUNTS",
        "Replace a role's guarantee, such as `web=cpus:4;mem:8GiB` or web=none.",
    ),
]
Limits = Annotated[
    list[str] | None,
    _repeatable(
        "--limit", "ROLE=AMOUNTS", "Replace a role's limit, such as web=cpus:8 or web=none."
    ),
]
Weights = Annotated[
    list[str] | None,
    _repeatable("--weight", "ROLE=WEIGHT", "Replace a role's fair-share weight, such as web=2."),
]
QuotaFile = Annotated[
    Path | None,
    typer.Option(
        "--quotas",
        metavar="FILE",
        help="Replace the quotas of the roles in this file, as `quorate quota apply` would.",
        rich_help_panel=PANEL,
    ),
]


def scenario_of(
    *,
    without: Sequence[str] | None,
    add_agents: Sequence[str] | None,
    guarantees: Sequence[str] | None,
    limits: Sequence[str] | None,
    quota_file: Path | None,
    weights: Sequence[str] | None = None,
) -> "Scenario":
    """Parse the options. Raises: InvalidQuestion, MisuseError."""
    from quorate.cli.commands.resources.quota import read_quotas
    from quorate.planning.scenario import parse_scenario

    quotas = read_quotas(quota_file) if quota_file else {}
    return parse_scenario(
        without=without or (),
        add_agents=add_agents or (),
        guarantees=[*(guarantees or ()), *(f"{role}={each[0]}" for role, each in quotas.items())],
        limits=[*(limits or ()), *(f"{role}={each[1]}" for role, each in quotas.items())],
        weights=weights or (),
    )


@contextmanager
def reporting_planning_errors() -> Iterator[None]:
    """Convert the errors of a what-if question to errors of the command."""
    from quorate.planning.errors import InvalidQuestion, PlanningError

    try:
        yield
    except InvalidQuestion as error:
        raise MisuseError(str(error)) from None
    except PlanningError as error:
        raise CommandError(str(error)) from None
