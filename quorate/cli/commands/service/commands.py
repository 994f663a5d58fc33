"""The arguments and help of `quorate service`. Each command imports its implementation."""

from typing import Annotated

import typer

from protocol.support.flags import Yes, confirm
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
from quorate.cli.options import Follow, Output, Stderr, Tail
from quorate.schedulers.kinds import SERVICES

app = typer.Typer(help="Run and update long-running services.", no_args_is_help=True)
on_services = on_scheduler(SERVICES.group, SERVICES.name)

Service = Annotated[str, typer.Argument(metavar="SERVICE", help="The service's id, such as /web.")]
Force = Annotated[
    bool,
    typer.Option(
        "--force", help="Override a running deployment, and start even if the cluster has no room."
    ),
]
Detach = Annotated[
    bool, typer.Option("-d", "--detach", help="Return without waiting for the deployment.")
]


@app.command("serve")
@serve_options(SERVICES.name, SERVICES.port, SERVICES.lease_s)
def serve(options: ServeOptions) -> None:
    """Start a replica of the services scheduler, which serves Marathon's REST API."""
    from quorate.cli.commands.frameworks.serve import run_kind
    from schedulers.services.scheduler import ServicesScheduler

    run_kind(SERVICES, options, ServicesScheduler)


@app.command("apply")
@on_services
def apply(
    scheduler: SchedulerTarget,
    file: DefinitionFile,
    yes: Yes = False,
    force: Force = False,
    detach: Detach = False,
    var: Var = None,
    var_file: VarFile = None,
) -> None:
    """Deploy the apps, pods or groups in a file. Exit with 1 if the deployment fails.

    A group's file deletes the members that it leaves out. If they have volumes, it asks first.
    """
    from quorate.cli.commands.service import changes

    variables = Variables(var or (), var_file or ())
    changes.apply(scheduler, file, variables, is_forced=force, is_agreed=yes, waits=not detach)


@app.command("plan")
@on_services
def plan(
    scheduler: SchedulerTarget,
    file: DefinitionFile,
    output: Output = "table",
    var: Var = None,
    var_file: VarFile = None,
) -> None:
    """Show the steps that `apply` would take. Exit with 1 if it would be refused."""
    from quorate.cli.commands.service import changes

    changes.plan(scheduler, file, output, Variables(var or (), var_file or ()))


@app.command("list")
@on_services
def list_services(scheduler: SchedulerTarget, output: ListOutput = "table") -> None:
    """List services with their states and numbers of instances."""
    from quorate.cli.commands.service import listings

    listings.list_services(scheduler, output)


@app.command("status")
@on_services
def status(scheduler: SchedulerTarget, service: Service, output: Output = "table") -> None:
    """Show a service's versions and instances, and why an instance is not available."""
    from quorate.cli.commands.service import listings

    listings.show_status(scheduler, service, output)


@app.command("scale")
@on_services
def scale(
    scheduler: SchedulerTarget,
    service: Service,
    instances: Annotated[int, typer.Argument(metavar="N", min=0, help="The number of instances.")],
    force: Force = False,
    detach: Detach = False,
) -> None:
    """Set the number of instances. Scaling down keeps persistent volumes."""
    from quorate.cli.commands.service.changes import change

    body = {"instances": instances}
    change(scheduler, service, "scale", body=body, is_forced=force, waits=not detach)


@app.command("restart")
@on_services
def restart(
    scheduler: SchedulerTarget, service: Service, force: Force = False, detach: Detach = False
) -> None:
    """Replace all instances in a rolling update."""
    from quorate.cli.commands.service.changes import change

    change(scheduler, service, "restart", is_forced=force, waits=not detach)


@app.command("promote")
@on_services
def promote(scheduler: SchedulerTarget, service: Service, detach: Detach = False) -> None:
    """Continue an update past its canaries."""
    from quorate.cli.commands.service.changes import change

    change(scheduler, service, "promote", waits=not detach)


@app.command("rollback")
@on_services
def rollback(
    scheduler: SchedulerTarget,
    service: Service,
    version: Annotated[
        str, typer.Option("--to", metavar="VERSION", help="A version that `status` lists.")
    ] = "",
    yes: Yes = False,
    force: Force = False,
    detach: Detach = False,
) -> None:
    """Reverse the running deployment, or else return to the previous configuration.

    A rollback skips canaries. Reversing a first deployment deletes the service, and asks first if
    it has volumes.
    """
    from quorate.cli.commands.service.changes import change

    change(
        scheduler,
        service,
        "rollback",
        version=version,
        is_forced=force,
        is_agreed=yes,
        waits=not detach,
    )


@app.command("remove")
@on_services
def remove(
    scheduler: SchedulerTarget,
    service: Service,
    yes: Yes = False,
    force: Force = False,
    detach: Detach = False,
) -> None:
    """Stop a service or a group, and delete its persistent volumes."""
    from quorate.cli.commands.service.changes import change

    confirm(f"Remove {service} and delete its persistent volumes?", is_agreed=yes)
    change(
        scheduler, service, "", method="DELETE", is_forced=force, is_agreed=True, waits=not detach
    )


@app.command("logs")
@on_services
def logs(
    scheduler: SchedulerTarget,
    service: Service,
    follow: Follow = False,
    stderr: Stderr = False,
    tail: Tail = None,
) -> None:
    """Print the output of a service's tasks, with the task's id before each line."""
    from quorate.cli.commands.service.logs import print_service_logs
    from quorate.cli.commands.task.logs import LogOptions

    print_service_logs(
        scheduler, service, LogOptions("stderr" if stderr else "stdout", follow, tail)
    )


@app.command("endpoints")
@on_services
def endpoints(scheduler: SchedulerTarget, output: Output = "table") -> None:
    """List the addresses of all instances that are healthy and ready."""
    from quorate.cli.commands.service import listings

    listings.list_endpoints(scheduler, output)


@app.command("discover")
@on_services
def discover(
    scheduler: SchedulerTarget,
    dns: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="Answer A, AAAA and SRV queries here.")
    ] = "",
    domain: Annotated[
        str, typer.Option(metavar="NAME", help="The DNS domain of the services.")
    ] = "quorate",
    haproxy_config: Annotated[
        str, typer.Option(metavar="FILE", help="Keep an HAProxy configuration in this file.")
    ] = "",
    haproxy_bind: Annotated[
        str, typer.Option(metavar="IP", help="The address at which HAProxy serves service ports.")
    ] = "127.0.0.1",
    haproxy_reload: Annotated[
        str,
        typer.Option(metavar="COMMAND", help="A shell command to run after the file has changed."),
    ] = "",
    haproxy_check_ports: Annotated[
        bool,
        typer.Option(
            help="Leave out the service ports that other programs use on this host. Turn it off "
            "if HAProxy runs on another host or in another network namespace."
        ),
    ] = True,
    once: Annotated[
        bool, typer.Option("--once", help="Write the HAProxy configuration once and exit.")
    ] = False,
) -> None:
    """Publish the endpoints through DNS or HAProxy, and keep them current."""
    from quorate.cli.commands.service.discover import run_discovery
    from quorate.cli.commands.service.haproxy_file import HaproxyFile

    haproxy = HaproxyFile.from_flags(
        haproxy_config, haproxy_bind, haproxy_reload, checks_ports=haproxy_check_ports
    )
    run_discovery(scheduler, haproxy, dns, domain, is_once=once)
