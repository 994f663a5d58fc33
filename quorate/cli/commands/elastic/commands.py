"""The subcommands of `quorate elastic` and their options."""

from typing import Annotated, Literal

import typer

from protocol.support.flag_values import duration_flag
from quorate.cli.commands.frameworks.options import (
    DefinitionFile,
    ListOutput,
    SchedulerTarget,
    ServeOptions,
    Var,
    VarFile,
    Variables,
    on_scheduler,
    serve_options,
)
from quorate.cli.options import Output
from quorate.schedulers.kinds import ELASTIC

app = typer.Typer(
    help="Run YARN, Dask or build agents as clusters that grow and shrink.", no_args_is_help=True
)
on_elastic = on_scheduler(ELASTIC.group, ELASTIC.name)

ClusterName = Annotated[str, typer.Argument(metavar="CLUSTER", help="Name of the cluster.")]
Wait = Annotated[
    float,
    typer.Option(
        metavar="DURATION",
        parser=duration_flag(0, 86_400),
        help="The longest time to wait for the change to finish. 0 returns at once.",
    ),
]


@app.command("serve")
@serve_options(ELASTIC.name, ELASTIC.port, ELASTIC.lease_s)
def serve(options: ServeOptions) -> None:
    """Run one replica of the control plane, which serves the API of Myriad."""
    from quorate.cli.commands.frameworks.serve import run_kind
    from schedulers.elastic.scheduler import ElasticScheduler
    from schedulers.sdk.yielding import YIELDS

    run_kind(ELASTIC, options, ElasticScheduler, labels=[YIELDS])


@app.command("apply")
@app.command("create")
@on_elastic
def create(
    scheduler: SchedulerTarget,
    file: DefinitionFile,
    wait: Wait = 600,
    var: Var = None,
    var_file: VarFile = None,
) -> None:
    """Create the cluster in a file, or update its definition, and wait until it accepts work."""
    from quorate.cli.commands.elastic import changes

    changes.create(scheduler, file, wait, Variables(var or (), var_file or ()))


@app.command("list")
@on_elastic
def list_clusters(scheduler: SchedulerTarget, output: ListOutput = "table") -> None:
    """List clusters with their capacity and their waiting work."""
    from quorate.cli.commands.elastic import listings

    listings.list_clusters(scheduler, output)


@app.command("status")
@on_elastic
def status(scheduler: SchedulerTarget, cluster: ClusterName, output: Output = "table") -> None:
    """Show a cluster's addresses and nodes, and why something is not running."""
    from quorate.cli.commands.elastic import listings

    listings.show_status(scheduler, cluster, output)


@app.command("address")
@on_elastic
def address(scheduler: SchedulerTarget, cluster: ClusterName) -> None:
    """Print the address to which a cluster's clients connect."""
    from quorate.cli.commands.elastic import listings

    listings.show_address(scheduler, cluster)


@app.command("config")
@on_elastic
def config(
    scheduler: SchedulerTarget,
    cluster: ClusterName,
    directory: Annotated[
        str, typer.Argument(metavar="DIR", help="The directory to write. It is created if needed.")
    ],
) -> None:
    """Write the configuration files of clients, for HADOOP_CONF_DIR or DASK_CONFIG."""
    from quorate.cli.commands.elastic import listings

    listings.write_client_files(scheduler, cluster, directory)


@app.command("flex")
@on_elastic
def flex(
    scheduler: SchedulerTarget,
    cluster: ClusterName,
    direction: Annotated[
        Literal["up", "down"], typer.Argument(metavar="up|down", help="Add or remove nodes.")
    ],
    count: Annotated[int, typer.Argument(metavar="[COUNT]", min=1, help="Number of nodes.")] = 1,
    profile: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="The profile of the nodes.",
            show_default="up: the cluster's default profile; down: any",
        ),
    ] = "",
    constraints: Annotated[
        list[str] | None,
        typer.Option(
            "--constraint",
            metavar="TEXT",
            help="Select agents, as in rack=r1 or 'hostname LIKE db-.*'. Can be repeated.",
        ),
    ] = None,
    service: Annotated[
        str,
        typer.Option(
            metavar="NAME", help="Flex this auxiliary service, such as jobhistory, and no nodes."
        ),
    ] = "",
    wait: Wait = 0,
) -> None:
    """Add nodes that stay while they are idle, or drain the nodes that are least in use."""
    from quorate.cli.commands.elastic import changes
    from quorate.cli.target import MisuseError

    if service and (profile or constraints or wait):
        raise MisuseError("--service cannot be combined with --profile, --constraint or --wait")
    if service:
        changes.flex_service(scheduler, cluster, direction, count, service)
    else:
        body = {"instances": count, "profile": profile, "constraints": constraints}
        changes.flex(scheduler, cluster, direction, body, wait)


@app.command("resize")
@on_elastic
def resize(
    scheduler: SchedulerTarget,
    cluster: ClusterName,
    node: Annotated[str, typer.Argument(metavar="NODE", help="Name of the node.")],
    profile: Annotated[str, typer.Option(metavar="NAME", help="The node's new profile.")],
) -> None:
    """Fix a node at a profile. YARN resizes it in place, and other systems replace it."""
    from quorate.cli.commands.elastic import changes

    changes.resize(scheduler, cluster, node, profile)


@app.command("remove")
@on_elastic
def remove(scheduler: SchedulerTarget, cluster: ClusterName, wait: Wait = 120) -> None:
    """Remove a cluster and kill its tasks, including the work that runs in them."""
    from quorate.cli.commands.elastic import changes

    changes.remove(scheduler, cluster, wait)
