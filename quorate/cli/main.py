"""The `quorate` command: its top-level subcommands and its error handling."""

import os
import sys
from typing import Annotated, Any, TypeGuard

import typer

from protocol.support.flags import Yes
from quorate.cli.commands import masters
from quorate.cli.commands.agent import commands as agents
from quorate.cli.commands.agent import maintenance
from quorate.cli.commands.log import commands as log
from quorate.cli.commands.resources import bookings, policy, quota, reservations, volumes
from quorate.cli.commands.task import commands as tasks
from quorate.cli.dispatch import exec_program
from quorate.cli.options import Output, Plan, Task, on_cluster
from quorate.cli.target import Target

PASS_ON = {"ignore_unknown_options": True, "allow_extra_args": True, "help_option_names": []}
PANEL_DAEMONS, PANEL_TRY = "Start daemons and jobs", "Try a local cluster"

app = typer.Typer(
    name="quorate",
    help="Operate Quorate, a cluster manager with resource offers, a replicated log and "
    "containers.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)
app.add_typer(masters.app, name="masters")
app.add_typer(quota.app, name="quota")
app.add_typer(tasks.app, name="task")
app.add_typer(maintenance.app, name="maintenance")
app.add_typer(agents.app, name="agent", rich_help_panel=PANEL_DAEMONS)
app.add_typer(policy.app, name="policy")
app.add_typer(log.app, name="log")
app.add_typer(log.top_level)
app.add_typer(tasks.top_level)
app.add_typer(reservations.app)
app.add_typer(volumes.app, name="volume")
app.add_typer(bookings.app, name="booking")

All = Annotated[
    bool, typer.Option("-a", "--all", help="Include tasks or frameworks that have ended.")
]
MasterCount = Annotated[int, typer.Option(min=1, max=9, metavar="N", help="Number of masters.")]
AgentCount = Annotated[int, typer.Option(min=1, max=9, metavar="N", help="Number of agents.")]
Directory = Annotated[
    str,
    typer.Option(
        "--dir",
        help="Directory for the cluster's data and logs.",
        show_default="a new temporary directory",
        metavar="DIR",
    ),
]


def _list(target: Target, subject: str, form: str, **options: Any) -> None:
    from quorate.cli.commands.lists import show_list

    show_list(subject, target, form, **options)


@app.command("ps")
@on_cluster
def list_tasks(
    target: Target,
    all_: All = False,
    output: Output = "table",
) -> None:
    """List tasks."""
    _list(target, "tasks", output, is_all=all_)


@app.command("agents")
@on_cluster
def list_agents(
    target: Target,
    output: Output = "table",
) -> None:
    """List agents and their allocated resources."""
    _list(target, "agents", output)
    if output == "table":
        from quorate.cli.commands.agent.failure_guard import print_guard_status

        print_guard_status(target)


@app.command("frameworks")
@on_cluster
def list_frameworks(
    target: Target,
    all_: All = False,
    output: Output = "table",
) -> None:
    """List frameworks."""
    _list(target, "frameworks", output, is_all=all_)


@app.command("offers")
@on_cluster
def list_offers(
    target: Target,
    output: Output = "table",
) -> None:
    """List outstanding offers."""
    _list(target, "offers", output)


@app.command("operations")
@on_cluster
def list_operations(
    target: Target,
    output: Output = "table",
) -> None:
    """List framework operations that are pending on an agent or not yet acknowledged."""
    _list(target, "operations", output)


@app.command("roles")
@on_cluster
def list_roles(
    target: Target,
    output: Output = "table",
) -> None:
    """List roles with their weights and shares."""
    _list(target, "roles", output)


@app.command("weight")
@on_cluster
def set_weight(
    target: Target,
    role: Annotated[
        str, typer.Argument(metavar="ROLE", help="Name of the role, such as eng or eng/search.")
    ],
    weight: Annotated[
        float,
        typer.Argument(
            min=0.001,
            max=1_000_000,
            metavar="WEIGHT",
            help="New weight, relative to the role's siblings.",
        ),
    ],
    plan: Plan = False,
) -> None:
    """Set a role's fair-share weight. The default weight is 1."""
    from quorate.cli.commands.actions import set_weight

    set_weight(target, role, round(weight * 1000), is_plan=plan)


@app.command("explain")
@on_cluster
def explain(
    target: Target,
    name: Annotated[
        str,
        typer.Argument(
            metavar="FRAMEWORK|ROLE|TASK", help="ID or name of the framework, role or task."
        ),
    ],
    output: Output = "table",
) -> None:
    """Explain why a framework or role does or does not receive offers, or why a task is waiting."""
    from quorate.cli.commands.explain import explain

    explain(target, name, output)


@app.command("kill")
@on_cluster
def kill_tasks(
    target: Target,
    tasks: Annotated[
        list[str],
        typer.Argument(metavar="TASK…", help="Tasks to kill, each as TASK or FRAMEWORK/TASK."),
    ],
    grace: Annotated[
        float | None,
        typer.Option(
            metavar="SECONDS",
            help="Time between a task's kill signal and SIGKILL.",
            show_default="each task's own",
            min=0,
            max=86_400,
        ),
    ] = None,
    plan: Plan = False,
) -> None:
    """Kill tasks."""
    from quorate.cli.commands.actions import kill_tasks

    kill_tasks(target, tasks, grace, is_plan=plan)


@app.command("teardown")
@on_cluster
def remove_framework(
    target: Target,
    framework: Annotated[
        str, typer.Argument(metavar="FRAMEWORK", help="ID or name of the framework.")
    ],
    yes: Yes = False,
    plan: Plan = False,
) -> None:
    """Remove a framework permanently and kill its tasks."""
    from quorate.cli.commands.actions import remove_framework

    remove_framework(target, framework, is_plan=plan, is_agreed=yes)


@app.command("logs")
@on_cluster
def read_logs(
    target: Target,
    task: Task,
    *,
    follow: Annotated[
        bool, typer.Option("-f", "--follow", help="Keep printing output until the task ends.")
    ] = False,
    stderr: Annotated[
        bool, typer.Option("--stderr", help="Print the task's stderr instead of its stdout.")
    ] = False,
) -> None:
    """Print a task's output."""
    from quorate.cli.commands.task.logs import print_log

    print_log(target, task, "stderr" if stderr else "stdout", is_followed=follow)


@app.command("files")
@on_cluster
def show_files(
    target: Target,
    task: Task,
    path: Annotated[
        str,
        typer.Argument(
            metavar="[PATH]", help="Path inside the sandbox.", show_default="the sandbox's root"
        ),
    ] = "",
    *,
    save: Annotated[
        str,
        typer.Option(
            metavar="DEST",
            help="Copy the file or directory to this local path. Use - to write a file to stdout.",
        ),
    ] = "",
    output: Output = "table",
) -> None:
    """List or download the files in a task's sandbox, even after the task has ended."""
    from quorate.cli.commands.task.files import save_files, show_files

    if save:
        save_files(target, task, path, save)
    else:
        show_files(target, task, path, output)


@app.command("exec")
@on_cluster
def run_in_task(
    target: Target,
    task: Task,
    command: Annotated[
        list[str],
        typer.Argument(metavar="COMMAND…", help="The program to run, followed by its arguments."),
    ],
    *,
    terminal: Annotated[
        bool,
        typer.Option("-t", "--tty", help="Allocate a terminal and connect it to the local one."),
    ] = False,
) -> None:
    """Run a command in a task's container, forward stdin to it, and exit with its status."""
    from quorate.cli.commands.task.exec import run_in_task

    raise SystemExit(run_in_task(target, task, command, has_terminal=terminal))


@app.command("attach")
@on_cluster
def attach_to_task(
    target: Target,
    task: Task,
) -> None:
    """Attach to a task that was started with a terminal or open stdin. Ctrl-P Ctrl-Q detaches."""
    from quorate.cli.commands.task.exec import attach_to_task

    raise SystemExit(attach_to_task(target, task))


@app.command("master", context_settings=PASS_ON, rich_help_panel=PANEL_DAEMONS)
def start_master() -> None:
    """Start a master on this host (`quorate master --help`)."""
    exec_program("master", sys.argv[2:])  # Use the raw arguments, because click drops `--`.


@app.command("rlog", context_settings=PASS_ON, rich_help_panel=PANEL_DAEMONS)
def start_log() -> None:
    """Start a standalone replicated log on this host (`quorate rlog --help`)."""
    exec_program("rlog", sys.argv[2:])


@app.command("run", context_settings=PASS_ON, rich_help_panel=PANEL_DAEMONS)
def run_command() -> None:
    """Run a command in the cluster and wait for it (`quorate run --help`)."""
    exec_program("run", sys.argv[2:])


@app.command("state", context_settings=PASS_ON)
def use_state() -> None:
    """Read and change replicated keys and leases (`quorate state --help`)."""
    exec_program("state", sys.argv[2:])


@app.command("journal", context_settings=PASS_ON)
def use_journal() -> None:
    """Read and write replicated journals (`quorate journal --help`)."""
    exec_program("journal", sys.argv[2:])


@app.command("dev", rich_help_panel=PANEL_TRY)
def run_dev(
    masters: MasterCount = 3,
    agents: AgentCount = 2,
    directory: Directory = "",
) -> None:
    """Run a local development cluster in the foreground until interrupted."""
    from quorate.cli.dev.dev import run_dev

    run_dev(masters, agents, directory)


@app.command("demo", rich_help_panel=PANEL_TRY)
def run_demo(
    masters: MasterCount = 3,
    agents: AgentCount = 2,
) -> None:
    """Show in half a minute how a cluster survives the loss of its leader."""
    from quorate.cli.dev.demo import run_demo

    raise SystemExit(run_demo(masters, agents))


def _names_file(error: Exception) -> TypeGuard[OSError]:
    return isinstance(error, OSError) and error.filename is not None


def open_closed_streams() -> None:
    """Open /dev/null for each closed standard stream, so that no socket takes its descriptor."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            # The kernel assigns the lowest free descriptor, which is the closed stream's.
            nothing = os.open(os.devnull, os.O_RDWR)
            # The program that `exec_program` starts needs it too.
            os.set_inheritable(nothing, True)
            setattr(sys, name, open(nothing, mode, closefd=False))  # noqa: SIM115 - It stays open.


def main() -> None:
    """Run the command line. An error prints one line and exits with 1, or with 2 for misuse."""
    open_closed_streams()
    try:
        app()
    except KeyboardInterrupt:
        raise SystemExit(130) from None
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        raise SystemExit(1) from None
    except Exception as error:
        from protocol.errors import QuorateError
        from quorate.cli.target import CommandError, MisuseError

        if not isinstance(error, (QuorateError, CommandError, OSError)):
            raise
        text = f"{error.filename}: {error.strerror}" if _names_file(error) else error
        sys.stderr.write(f"quorate: {text}\n")
        raise SystemExit(2 if isinstance(error, MisuseError) else 1) from None
