"""The subcommands of `quorate batch` and their options."""

from functools import partial
from typing import Annotated, Any

import typer

from protocol.support import task_flags
from protocol.support.flag_values import duration_flag, number_flag
from quorate.cli.commands.frameworks.options import (
    DefinitionFile,
    ListOutput,
    SchedulerTarget,
    ServeOptions,
    Var,
    VarFile,
    on_scheduler,
    serve_options,
)
from quorate.cli.options import Follow, Output, Stderr, Tail
from quorate.schedulers.kinds import BATCH

QUEUE = "Queue"
ELEMENT = "each element"

app = typer.Typer(
    help="Queue jobs and job arrays, and share the cluster between users.", no_args_is_help=True
)
on_batch = on_scheduler(BATCH.group, BATCH.name)

JobId = Annotated[
    str,
    typer.Argument(metavar="JOB", help="A job's ID, such as 12, or an element's, such as 12.3."),
]
JobIds = typer.Argument(metavar="JOB…", help="IDs of jobs or elements, such as 12 or 12.3.")


def _option(panel: str, metavar: str, text: str, default: str = "") -> Any:
    return typer.Option(
        metavar=metavar, help=text, rich_help_panel=panel, show_default=default or False
    )


Wait = Annotated[
    bool, typer.Option("--wait", help="Wait for the jobs, as `quorate batch wait` does.")
]
Key = Annotated[
    str, _option(QUEUE, "TEXT", "Submitting again with this key returns the same jobs.")
]


@app.command("serve")
@serve_options(BATCH.name, BATCH.port, BATCH.lease_s)
def serve(
    options: ServeOptions,
    *,
    preempt_after: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(0, 86_400),
            help="How long a user waits below a fair share before other users' jobs are preempted.",
        ),
    ] = 30,
    no_preemption: Annotated[
        bool, typer.Option("--no-preemption", help="Never stop one user's job for another user.")
    ] = False,
) -> None:
    """Run one replica of the batch scheduler."""
    from quorate.cli.commands.frameworks.serve import run_kind
    from schedulers.batch.scheduler import BatchScheduler

    make = partial(BatchScheduler, preempt_after_s=preempt_after, preempts=not no_preemption)
    run_kind(BATCH, options, make)


@app.command("submit", context_settings={"allow_interspersed_args": False})
@on_batch
def submit(
    scheduler: SchedulerTarget,
    command: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[COMMAND…]",
            help="A program or a local script, and its arguments. A single word runs in a shell.",
        ),
    ] = None,
    *,
    file: Annotated[
        str,
        typer.Option(
            "-f", "--file", metavar="FILE", help="Read jobs from JSON, YAML or TOML. - is stdin."
        ),
    ] = "",
    wait: Wait = False,
    key: Key = "",
    var: Var = None,
    var_file: VarFile = None,
    name: Annotated[str, _option(QUEUE, "NAME", "Name of the job.", "the program's name")] = "",
    array: Annotated[
        str, _option(QUEUE, "INDEXES", "Run once for each index, such as 1-100, in $BATCH_INDEX.")
    ] = "",
    max_parallel: Annotated[
        int | None, _option(QUEUE, "N", "The most elements that run at a time.", "no limit")
    ] = None,
    priority: Annotated[
        int | None,
        _option(QUEUE, "N", "From 0 to 100. Your jobs with a higher one start first.", "50"),
    ] = None,
    retries: Annotated[
        int | None, _option(QUEUE, "N", "Retries after the job's own failures.", "0")
    ] = None,
    retry_delay: Annotated[
        str, _option(QUEUE, "DURATION", "The delay before the first retry. It then doubles.", "10s")
    ] = "",
    max_time: Annotated[
        str, _option(QUEUE, "DURATION", "Kill an attempt after this time.", "no limit")
    ] = "",
    role: Annotated[
        str, _option(QUEUE, "NAME", "Role whose resources the job uses.", "the login's role")
    ] = "",
    cpus: Annotated[str, task_flags.cpus_flag(ELEMENT, "1")] = "",
    mem: Annotated[str, task_flags.mem_flag(ELEMENT, "256MiB")] = "",
    cpus_limit: task_flags.CpusLimit = "",
    mem_limit: task_flags.MemLimit = "",
    disk: Annotated[str, task_flags.disk_flag(ELEMENT)] = "",
    gpus: Annotated[int | None, task_flags.gpus_flag(ELEMENT)] = None,
    constraints: task_flags.Constraints = None,
    variables: Annotated[list[str] | None, task_flags.env_flag()] = None,
    uri: Annotated[
        list[str] | None,
        _option(
            task_flags.SOFTWARE,
            "URI",
            "Fetch a file or archive into each sandbox. Can be repeated.",
        ),
    ] = None,
    image: task_flags.Image = "",
    user: task_flags.User = "",
    uploads: task_flags.Uploads = None,
    secrets: task_flags.Secrets = None,
    secret_variables: task_flags.SecretVariables = None,
    secret_files: task_flags.SecretFiles = None,
    host_paths: task_flags.HostPaths = None,
    devices: task_flags.Devices = None,
) -> None:
    """Queue a job or the jobs in a file, and print their IDs."""
    _submit(scheduler, locals())


@app.command("apply")
@on_batch
def apply(
    scheduler: SchedulerTarget,
    file: DefinitionFile,
    *,
    wait: Wait = False,
    key: Key = "",
    var: Var = None,
    var_file: VarFile = None,
) -> None:
    """Queue the jobs in a file, as `quorate batch submit --file` does."""
    _submit(scheduler, {"file": file, "wait": wait, "key": key, "var": var, "var_file": var_file})


def _submit(scheduler: SchedulerTarget, options: dict[str, Any]) -> None:
    from quorate.cli.commands.batch import changes, submission

    ids = submission.submit(scheduler, options)
    if options["wait"]:
        raise typer.Exit(changes.wait(scheduler, ids, 0))


@app.command("list")
@on_batch
def list_jobs(
    scheduler: SchedulerTarget,
    *,
    is_all: Annotated[bool, typer.Option("-a", "--all", help="Include ended jobs.")] = False,
    owner: Annotated[str, typer.Option(metavar="NAME", help="List only this user's jobs.")] = "",
    name: Annotated[
        str, typer.Option("--name", metavar="NAME", help="List only jobs with this name.")
    ] = "",
    states: Annotated[
        list[str] | None,
        typer.Option(
            "--state",
            metavar="STATE",
            help="List only queued, running, retrying, succeeded, failed or cancelled jobs. "
            "Can be repeated.",
        ),
    ] = None,
    limit: Annotated[
        int, typer.Option(metavar="N", min=0, help="The most jobs to list. 0 means no limit.")
    ] = 1000,
    output: ListOutput = "table",
) -> None:
    """List unfinished jobs in the order of submission."""
    from quorate.cli.commands.batch import listings

    wanted = [each.strip().lower() for text in states or () for each in text.split(",")]
    default = [] if is_all else ["queued", "running", "retrying"]
    query = {"owner": owner, "name": name, "state": wanted or default}
    listings.list_jobs(scheduler, {key: each for key, each in query.items() if each}, limit, output)


@app.command("status")
@on_batch
def status(scheduler: SchedulerTarget, job: JobId, output: Output = "table") -> None:
    """Show a job's state and attempts, and why it is still queued."""
    from quorate.cli.commands.batch import listings

    listings.show_status(scheduler, job, output)


@app.command("wait")
@on_batch
def wait_for_jobs(
    scheduler: SchedulerTarget,
    jobs: Annotated[list[str], JobIds],
    timeout: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(),
            help="Give up after this time, with exit status 124. 0 means no limit.",
        ),
    ] = 0,
) -> None:
    """Wait until jobs have ended. The exit status is 0 only if all of them have succeeded."""
    from quorate.cli.commands.batch import changes

    raise typer.Exit(changes.wait(scheduler, jobs, timeout))


@app.command("logs")
@on_batch
def logs(
    scheduler: SchedulerTarget,
    job: JobId,
    *,
    follow: Follow = False,
    stderr: Stderr = False,
    tail: Tail = None,
    attempt: Annotated[
        int | None,
        typer.Option(metavar="N", min=1, help="The attempt's number.", show_default="the latest"),
    ] = None,
) -> None:
    """Print the output of a job or of one element. With --follow, wait for it to start."""
    from quorate.cli.commands.batch.logs import print_job_log
    from quorate.cli.commands.task.logs import LogOptions

    print_job_log(
        scheduler, job, attempt, LogOptions("stderr" if stderr else "stdout", follow, tail)
    )


@app.command("remove", help="Cancel jobs or elements, as `quorate batch cancel` does.")
@app.command("cancel")
@on_batch
def cancel(
    scheduler: SchedulerTarget,
    jobs: Annotated[list[str] | None, JobIds] = None,
    owner: Annotated[str, typer.Option(metavar="NAME", help="Cancel all jobs of this user.")] = "",
) -> None:
    """Remove jobs or elements from the queue, and kill those that are running."""
    from quorate.cli.commands.batch import changes

    changes.cancel(scheduler, jobs or [], owner)


@app.command("users")
@on_batch
def users(scheduler: SchedulerTarget, output: ListOutput = "table") -> None:
    """List the users with their weights, shares and queues."""
    from quorate.cli.commands.batch import listings

    listings.list_users(scheduler, output)


@app.command("weight")
@on_batch
def set_weight(
    scheduler: SchedulerTarget,
    owner: Annotated[str, typer.Argument(metavar="USER", help="The user's principal.")],
    weight: Annotated[
        float,
        typer.Argument(
            metavar="WEIGHT", parser=number_flag(0.001, 1000), help="The weight. The default is 1."
        ),
    ],
    role: Annotated[
        str,
        typer.Option(
            metavar="NAME", help="Role in which it applies.", show_default="the login's role"
        ),
    ] = "",
) -> None:
    """Set a user's weight. A user with twice the weight gets twice the share."""
    from quorate.cli.commands.batch import changes

    changes.set_weight(scheduler, owner, weight, role)
