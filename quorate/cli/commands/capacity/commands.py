"""The arguments and help of `quorate capacity`. Each command imports its implementation."""

from typing import Annotated, Literal

import typer

from protocol.support.flag_values import duration_flag, number_flag
from quorate.cli.commands.capacity.fit import fit
from quorate.cli.commands.capacity.simulate import simulate
from quorate.cli.commands.capacity.sources import Source, on_history, reporting_history_errors
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.options import Credentials, Insecure, Masters, Output

app = typer.Typer(help="Plan the sizes of services and of the cluster.", no_args_is_help=True)

Capacity = Annotated[
    str,
    typer.Option(
        metavar="RESOURCES",
        help="The cluster's capacity, such as cpus=64,mem=256GiB.",
        show_default="from the history",
    ),
]


@app.command("size")
@on_history("14d")
def size(
    source: Source,
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NAME]...",
            help="The services or jobs to show, as NAME or SCHEDULER:ROLE:NAME. * and ? are "
            "wildcards.",
            show_default="all",
        ),
    ] = None,
    min_history: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(1),
            help="Recommend nothing for a service with less history than this.",
            show_default="1d",
        ),
    ] = 86_400,
    saving: Annotated[
        float,
        typer.Option(
            metavar="PERCENT",
            parser=number_flag(0, 90, "%"),
            help="Request this much less in total than the Kubernetes VPA would. A larger saving "
            "causes more overruns.",
        ),
    ] = 1.5,
    apply: Annotated[
        bool, typer.Option("--apply", help="Resize the services, each in a rolling update.")
    ] = False,
    scheduler: Annotated[
        str, typer.Option(metavar="NAME", help="The --name of the services scheduler, for --apply.")
    ] = "services",
    watch: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(0),
            help="With --apply, restore a service's size if one of its resized instances fails "
            "within this time after the update.",
            show_default="10s",
        ),
    ] = 10,
    masters: Masters = "",
    credentials: Credentials = "",
    insecure: Insecure = False,
    output: Output = "table",
) -> None:
    """Recommend the CPU and memory that each instance of a service should request."""
    from quorate.cli.commands.capacity import reports, resize

    with reporting_history_errors():
        rows = reports.show_sizes(source, names or [], min_history, saving / 100, output)
    if apply:
        target = SchedulerTarget("service", scheduler, "", masters, credentials, insecure)
        resize.resize_services(target, rows, watch)


@app.command("forecast")
@on_history("90d")
def forecast(
    source: Source,
    capacity: Capacity = "",
    horizon: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(86_400, 730 * 86_400),
            help="The time to look ahead.",
            show_default="90d",
        ),
    ] = 90 * 86_400,
    measure: Annotated[
        Literal["allocated", "used"],
        typer.Option(help="The amount to read from Prometheus and to forecast."),
    ] = "allocated",
    output: Output = "table",
) -> None:
    """Forecast daily peaks, and the day on which the cluster runs out of each resource."""
    from quorate.cli.commands.capacity import reports

    with reporting_history_errors():
        reports.show_forecasts(source, capacity, int(horizon // 86_400), measure, output)


@app.command("cost")
@on_history("30d")
def cost(
    source: Source,
    bill: Annotated[
        float | None,
        typer.Option(
            metavar="AMOUNT",
            parser=number_flag(0, 1e12),
            help="The cost of the cluster in the period. Without --price, CPU and memory each "
            "bear half of it.",
            show_default=False,
        ),
    ] = None,
    price: Annotated[
        str,
        typer.Option(
            metavar="LIST",
            help="Prices per core-hour and GiB-hour, such as cpus=0.03,mem=0.004. With --bill, "
            "they only weigh the resources.",
        ),
    ] = "",
    capacity: Capacity = "",
    depth: Annotated[
        int,
        typer.Option(
            metavar="N",
            min=0,
            help="Merge roles into their ancestors at this depth. 0 shows each role.",
        ),
    ] = 0,
    output: Output = "table",
) -> None:
    """Divide the cluster's cost among roles by their allocations, and show the idle remainder."""
    from quorate.cli.commands.capacity import reports

    with reporting_history_errors():
        reports.show_costs(source, bill, price, capacity, depth, output)


app.command("fit")(fit)
app.command("simulate")(simulate)
