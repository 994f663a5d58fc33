"""The subcommands of `quorate aurora` and their options."""

from dataclasses import replace
from functools import partial
from typing import Annotated

import typer

from protocol.support.flag_values import duration_flag
from quorate.cli.commands.frameworks.options import (
    ListOutput,
    SchedulerTarget,
    ServeOptions,
    on_scheduler,
    serve_options,
)
from quorate.cli.options import Output
from quorate.schedulers.kinds import AURORA

ROLES_MAX = 16  # A framework has at most 32 roles, and each served role becomes two.

app = typer.Typer(
    help="Run the services, batch jobs and cron jobs in .aurora files.", no_args_is_help=True
)
job_app = typer.Typer(help="Create, inspect, restart and kill jobs.", no_args_is_help=True)
update_app = typer.Typer(help="Update jobs in batches, with rollback.", no_args_is_help=True)
cron_app = typer.Typer(help="Run jobs on a schedule.", no_args_is_help=True)
app.add_typer(job_app, name="job")
app.add_typer(update_app, name="update")
app.add_typer(cron_app, name="cron")
on_aurora = on_scheduler(AURORA.group, AURORA.name)

Key = Annotated[str, typer.Argument(metavar="KEY", help="CLUSTER/ROLE/ENVIRONMENT/NAME.")]
Selection = Annotated[
    str,
    typer.Argument(
        metavar="KEY[/INSTANCES]",
        help="CLUSTER/ROLE/ENVIRONMENT/NAME, optionally followed by instances such as /0-2,5.",
    ),
]
File = Annotated[str, typer.Argument(metavar="FILE", help="The .aurora file that defines the job.")]
Bindings = Annotated[
    list[str] | None,
    typer.Option("--bind", metavar="NAME=VALUE", help="Set a template variable. Can be repeated."),
]
Wait = Annotated[
    bool, typer.Option("--wait", help="Follow the update to its end, and fail unless it succeeds.")
]


@app.command("serve")
@serve_options(AURORA.name, AURORA.port, AURORA.lease_s)
def serve(
    options: ServeOptions,
    preemption_delay: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(1, 86_400),
            help="How long an instance waits for free resources before it preempts another.",
        ),
    ] = 10,
    coordinators: Annotated[
        list[str] | None,
        typer.Option(
            "--sla-coordinator",
            metavar="URL",
            help="A server that jobs may name in a CoordinatorSlaPolicy. Can be repeated.",
        ),
    ] = None,
) -> None:
    """Run one replica of the scheduler. Tasks run in ROLE/preferred and ROLE/preemptible."""
    from quorate.cli.commands.frameworks.serve import run_kind
    from quorate.cli.target import MisuseError
    from schedulers.aurora.scheduler import AuroraScheduler
    from schedulers.aurora.sla import is_http_url
    from schedulers.aurora.specs import framework_roles

    roles = list(dict.fromkeys(options.roles))
    if len(roles) > ROLES_MAX:
        raise MisuseError(f"--role can be given at most {ROLES_MAX} times")
    for url in coordinators or ():
        if not is_http_url(url):
            raise MisuseError(f"--sla-coordinator {url}: expected an http or https URL")
    make = partial(
        AuroraScheduler, preemption_delay_s=preemption_delay, coordinators=coordinators or ()
    )
    run_kind(AURORA, replace(options, roles=framework_roles(roles), takes_revocable=True), make)


@job_app.command("create")
@on_aurora
def create(
    scheduler: SchedulerTarget,
    key: Key,
    file: File,
    bindings: Bindings = None,
    wait_until: Annotated[
        str,
        typer.Option(
            metavar="PENDING|RUNNING|FINISHED",
            help="Wait until all instances have reached this state, and fail if one fails.",
        ),
    ] = "PENDING",
) -> None:
    """Start a service or a batch job."""
    from quorate.cli.commands.aurora import changes

    changes.create(scheduler, key, file, bindings or [], wait_until.upper())


@job_app.command("inspect")
def inspect(key: Key, file: File, bindings: Bindings = None, output: Output = "table") -> None:
    """Evaluate and validate a job, and print it. This needs no cluster."""
    from quorate.cli.commands.aurora import files

    files.inspect(key, file, bindings or [], output)


@job_app.command("list")
@on_aurora
def list_jobs(
    scheduler: SchedulerTarget,
    prefix: Annotated[
        str, typer.Argument(metavar="[PREFIX]", help="The start of a key. A part may contain *.")
    ] = "",
    output: ListOutput = "table",
) -> None:
    """List jobs."""
    from quorate.cli.commands.aurora import listings

    listings.list_jobs(scheduler, prefix, output)


@job_app.command("status")
@on_aurora
def status(scheduler: SchedulerTarget, key: Selection, output: Output = "table") -> None:
    """Show a job's instances, and the reason for which an instance is not running."""
    from quorate.cli.commands.aurora import listings

    listings.show_status(scheduler, key, output)


@job_app.command("restart")
@on_aurora
def restart(
    scheduler: SchedulerTarget,
    key: Selection,
    batch_size: Annotated[
        int, typer.Option(metavar="COUNT", min=1, help="The instances to restart at a time.")
    ] = 1,
    watch_secs: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(0, 86_400),
            help="How long an instance must run before the restart continues.",
        ),
    ] = 30,
    max_per_instance_failures: Annotated[
        int, typer.Option(metavar="COUNT", min=0, help="The tolerated failures of one instance.")
    ] = 0,
    max_total_failures: Annotated[
        int, typer.Option(metavar="COUNT", min=0, help="The tolerated failed instances.")
    ] = 0,
) -> None:
    """Restart instances in batches, and wait until that has finished."""
    from quorate.cli.commands.aurora import changes

    config = {
        "batch_size": batch_size,
        "wait_for_batch_completion": True,
        "watch_secs": round(watch_secs),
        "max_per_shard_failures": max_per_instance_failures,
        "max_total_failures": max_total_failures,
    }
    changes.restart(scheduler, key, config)


@job_app.command("kill")
@on_aurora
def kill(scheduler: SchedulerTarget, key: Selection) -> None:
    """Kill the selected instances, or all of them, and wait until they have stopped."""
    from quorate.cli.commands.aurora import changes

    changes.kill(scheduler, key)


job_app.command("killall", help="The same as `kill`.")(kill)


@update_app.command("start")
@on_aurora
def start_update(
    scheduler: SchedulerTarget,
    key: Selection,
    file: File,
    bindings: Bindings = None,
    wait: Wait = False,
) -> None:
    """Move a job, or some of its instances, to the definition in a file."""
    from quorate.cli.commands.aurora import changes

    changes.start_update(scheduler, key, file, bindings or [], waits=wait)


def _add_control(action: str, text: str) -> None:
    @update_app.command(action, help=text)
    @on_aurora
    def control(scheduler: SchedulerTarget, key: Key, wait: Wait = False) -> None:
        from quorate.cli.commands.aurora import changes

        changes.control_update(scheduler, key, action, waits=wait)


_add_control("pause", "Change no further instances until the update is resumed.")
_add_control("resume", "Continue a paused update.")
_add_control("abort", "End the update, and leave each instance in its current version.")
_add_control("rollback", "Return the updated instances to their earlier versions.")
_add_control("pulse", "Let an update with pulse_interval_secs continue for another interval.")


@update_app.command("info")
@on_aurora
def show_update(scheduler: SchedulerTarget, key: Key, output: Output = "table") -> None:
    """Show a job's latest update with its events."""
    from quorate.cli.commands.aurora import listings

    listings.show_update(scheduler, key, output)


@update_app.command("list")
@on_aurora
def list_updates(scheduler: SchedulerTarget, key: Key, output: ListOutput = "table") -> None:
    """List a job's last ten updates and restarts."""
    from quorate.cli.commands.aurora import listings

    listings.list_updates(scheduler, key, output)


@cron_app.command("schedule")
@on_aurora
def schedule(scheduler: SchedulerTarget, key: Key, file: File, bindings: Bindings = None) -> None:
    """Add a cron job, or replace its definition for later runs."""
    from quorate.cli.commands.aurora import changes

    changes.schedule(scheduler, key, file, bindings or [])


@cron_app.command("deschedule")
@on_aurora
def deschedule(scheduler: SchedulerTarget, key: Key) -> None:
    """Remove a job's schedule. Its running instances continue."""
    from quorate.cli.commands.aurora import changes

    changes.deschedule(scheduler, key)


@cron_app.command("start")
@on_aurora
def start_run(scheduler: SchedulerTarget, key: Key) -> None:
    """Start a run of a cron job now."""
    from quorate.cli.commands.aurora import changes

    changes.start_run(scheduler, key)
