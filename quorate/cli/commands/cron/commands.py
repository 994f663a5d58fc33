"""The subcommands of `quorate cron` and their options."""

import os
from functools import partial
from typing import Annotated, Literal

import typer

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
from quorate.cli.target import MisuseError
from quorate.cli.user_command import CommandAfterName
from quorate.schedulers.kinds import CRON

app = typer.Typer(help="Run jobs on a schedule or after other jobs.", no_args_is_help=True)
on_cron = on_scheduler(CRON.group, CRON.name)

JobName = Annotated[str, typer.Argument(metavar="JOB", help="Name of the job.")]


@app.command("serve")
@serve_options(CRON.name, CRON.port, CRON.lease_s)
def serve(
    options: ServeOptions,
    webhook: Annotated[
        str,
        typer.Option(
            metavar="URL",
            envvar="QUORATE_CRON_WEBHOOK",
            help="Post each failed or missed run to this URL as JSON.",
        ),
    ] = "",
    mail_server: Annotated[
        str,
        typer.Option(
            metavar="URL",
            help="Mail each failed or missed run to the job's owner through this server: "
            "smtp://USER@HOST:PORT or smtps://USER@HOST:PORT. The user is optional, and its "
            "password is read from QUORATE_MAIL_PASSWORD.",
        ),
    ] = "",
    mail_from: Annotated[
        str, typer.Option(metavar="ADDRESS", help="The sender of the mails.")
    ] = "quorate@localhost",
) -> None:
    """Run one replica of the cron scheduler, which serves the API of Chronos."""
    from quorate.cli.commands.frameworks.serve import run_kind
    from schedulers.cron.channels import Mail, Webhook
    from schedulers.cron.notifications import Channel
    from schedulers.cron.scheduler import CronScheduler

    channels: list[Channel] = []
    try:
        channels += [Webhook(webhook)] if webhook else []
    except ValueError as error:
        raise MisuseError(f"--webhook: {error}") from None
    try:
        password = os.environ.get("QUORATE_MAIL_PASSWORD", "")
        channels += [Mail(mail_server, mail_from, password)] if mail_server else []
    except ValueError as error:
        raise MisuseError(f"--mail-server or --mail-from: {error}") from None
    make_scheduler = partial(CronScheduler, channels=channels)
    run_kind(CRON, options, make_scheduler)


@app.command("apply")
@on_cron
def apply(
    scheduler: SchedulerTarget, file: DefinitionFile, var: Var = None, var_file: VarFile = None
) -> None:
    """Create or replace the jobs in a file. If one is not valid, nothing changes."""
    from quorate.cli.commands.cron import changes

    changes.apply(scheduler, file, Variables(var or (), var_file or ()))


@app.command("pause")
@on_cron
def pause(scheduler: SchedulerTarget, job: JobName) -> None:
    """Start no further runs of a job until `resume`, even if its file is applied again."""
    from quorate.cli.commands.cron import changes

    changes.set_paused(scheduler, job, is_paused=True)


@app.command("resume")
@on_cron
def resume(scheduler: SchedulerTarget, job: JobName) -> None:
    """Let a paused or disabled job run again. The runs that it skipped are not made up."""
    from quorate.cli.commands.cron import changes

    changes.set_paused(scheduler, job, is_paused=False)


@app.command("list")
@on_cron
def list_jobs(scheduler: SchedulerTarget, output: ListOutput = "table") -> None:
    """List jobs with their state and their next run."""
    from quorate.cli.commands.cron import listings

    listings.list_jobs(scheduler, output)


@app.command("status")
@on_cron
def status(scheduler: SchedulerTarget, job: JobName, output: Output = "table") -> None:
    """Show a job's state, run times and latest runs, and why a run is waiting."""
    from quorate.cli.commands.cron import listings

    listings.show_status(scheduler, job, output)


@app.command("run", cls=CommandAfterName)
@on_cron
def run(
    scheduler: SchedulerTarget,
    job: JobName,
    arguments: Annotated[
        list[str] | None,
        typer.Argument(metavar="[ARGUMENT…]", help="Arguments that replace the job's own."),
    ] = None,
    wait: Annotated[
        bool, typer.Option("--wait", help="Wait for the run, and exit with 1 unless it succeeds.")
    ] = False,
) -> None:
    """Run a job now, outside its schedule."""
    from quorate.cli.commands.cron import changes

    changes.run(scheduler, job, arguments or None, waits=wait)


@app.command("history")
@on_cron
def history(scheduler: SchedulerTarget, job: JobName, output: Output = "table") -> None:
    """List a job's runs, newest first."""
    from quorate.cli.commands.cron import listings

    listings.list_runs(scheduler, job, output)


@app.command("graph")
@on_cron
def graph(
    scheduler: SchedulerTarget,
    output: Annotated[
        Literal["table", "dot", "csv"], typer.Option("-o", "--output", help="Output format.")
    ] = "table",
) -> None:
    """Show the dependencies between jobs, with each job after its parents."""
    from quorate.cli.commands.cron import listings

    listings.show_graph(scheduler, output)


@app.command("remove")
@on_cron
def remove(
    scheduler: SchedulerTarget,
    job: JobName,
    children: Annotated[
        Literal["delete", "reparent", "detach"] | None,
        typer.Option(
            help="Remove the dependent jobs too (delete), give them this job's parents or schedule "
            "(reparent), or disable them (detach).",
            show_default="refuse to remove a job with children",
        ),
    ] = None,
) -> None:
    """Remove a job and its history, and kill its tasks."""
    from quorate.cli.commands.cron import changes

    changes.remove(scheduler, job, children)
