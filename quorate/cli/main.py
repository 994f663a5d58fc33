"""The `quorate` command: what an operator may ask, start and try."""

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
from quorate.cli.dispatch import become
from quorate.cli.options import Output, Plan, on_cluster
from quorate.cli.target import Target

PASS_ON = {"ignore_unknown_options": True, "allow_extra_args": True, "help_option_names": []}
PANEL_DAEMONS, PANEL_TRY = "Start a part of a cluster", "Try a whole cluster on this machine"

app = typer.Typer(
    name="quorate",
    help="A cluster manager: resource offers, a replicated log, containers.",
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

All = Annotated[bool, typer.Option("-a", "--all", help="Ended ones too.")]
Count = Annotated[int, typer.Option(min=1, max=9, metavar="N")]
Directory = Annotated[str, typer.Option("--dir", help="Where to keep all files.", metavar="DIR")]


def _list(target: Target, what: str, form: str, **how: Any) -> None:
    from quorate.cli.commands.lists import show_list

    show_list(what, target, form, **how)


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
    """List agents and what is allocated on them."""
    _list(target, "agents", output)
    if output == "table":
        from quorate.cli.commands.agent.failure_guard import tell_guard

        tell_guard(target)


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
    """List offers that no framework has answered yet."""
    _list(target, "offers", output)


@app.command("operations")
@on_cluster
def list_operations(
    target: Target,
    output: Output = "table",
) -> None:
    """List operations of frameworks that wait for agents, or to be acknowledged."""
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
    role: Annotated[str, typer.Argument(metavar="ROLE")],
    weight: Annotated[float, typer.Argument(min=0.001, max=1_000_000, metavar="WEIGHT")],
    plan: Plan = False,
) -> None:
    """Set a role's fair-share weight (1 unless set)."""
    from quorate.cli.commands.actions import set_weight

    set_weight(target, role, round(weight * 1000), is_plan=plan)


@app.command("explain")
@on_cluster
def explain(
    target: Target,
    name: Annotated[str, typer.Argument(metavar="FRAMEWORK|ROLE|TASK", help="Its id or name.")],
    output: Output = "table",
) -> None:
    """Say why a framework or a role is, or is not, offered anything; what a task waits for."""
    from quorate.cli.commands.explain import explain

    explain(target, name, output)


@app.command("kill")
@on_cluster
def kill_tasks(
    target: Target,
    tasks: Annotated[list[str], typer.Argument(metavar="TASK…", help="task, or framework/task.")],
    grace: Annotated[
        float | None,
        typer.Option(metavar="SECONDS", help="From SIGTERM to SIGKILL.", min=0, max=86_400),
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
    framework: Annotated[str, typer.Argument(metavar="FRAMEWORK", help="Its id or name.")],
    yes: Yes = False,
    plan: Plan = False,
) -> None:
    """Remove a framework for good and kill its tasks."""
    from quorate.cli.commands.actions import remove_framework

    remove_framework(target, framework, is_plan=plan, is_agreed=yes)


@app.command("logs")
@on_cluster
def read_logs(
    target: Target,
    task: Annotated[str, typer.Argument(metavar="TASK", help="task, or framework/task.")],
    *,
    follow: Annotated[bool, typer.Option("-f", "--follow", help="Until the task ends.")] = False,
    stderr: Annotated[bool, typer.Option("--stderr", help="Instead of stdout.")] = False,
) -> None:
    """Print what a task wrote."""
    from quorate.cli.commands.task.logs import print_log

    print_log(target, task, "stderr" if stderr else "stdout", is_followed=follow)


@app.command("files")
@on_cluster
def show_files(
    target: Target,
    task: Annotated[str, typer.Argument(metavar="TASK", help="task, or framework/task.")],
    path: Annotated[str, typer.Argument(metavar="[PATH]", help="In its sandbox.")] = "",
    *,
    save: Annotated[
        str, typer.Option(metavar="PLACE", help="Copy it there, with all below it; -: to stdout.")
    ] = "",
    output: Output = "table",
) -> None:
    """List or copy what is in a task's sandbox, also after its end."""
    from quorate.cli.commands.task.files import save_files, show_files

    if save:
        save_files(target, task, path, save)
    else:
        show_files(target, task, path, output)


@app.command("exec")
@on_cluster
def run_in_task(
    target: Target,
    task: Annotated[str, typer.Argument(metavar="TASK", help="task, or framework/task.")],
    command: Annotated[list[str], typer.Argument(metavar="COMMAND…")],
    *,
    terminal: Annotated[
        bool, typer.Option("-t", "--tty", help="Give it a terminal: ours, with its size.")
    ] = False,
) -> None:
    """Run a command in a task's container, with our input, and end with its exit status."""
    from quorate.cli.commands.task.exec import run_in_task

    raise SystemExit(run_in_task(target, task, command, has_terminal=terminal))


@app.command("attach")
@on_cluster
def attach_to_task(
    target: Target,
    task: Annotated[str, typer.Argument(metavar="TASK", help="task, or framework/task.")],
) -> None:
    """Join a task that runs with a terminal or input of its own; ctrl-P ctrl-Q leaves it."""
    from quorate.cli.commands.task.exec import attach_to_task

    raise SystemExit(attach_to_task(target, task))


@app.command("master", context_settings=PASS_ON, rich_help_panel=PANEL_DAEMONS)
def start_master() -> None:
    """Start a master here (`quorate master --help`)."""
    become("master", sys.argv[2:])  # click would drop `--`


@app.command("rlog", context_settings=PASS_ON, rich_help_panel=PANEL_DAEMONS)
def start_log() -> None:
    """Start a log without a cluster here (`quorate rlog --help`)."""
    become("rlog", sys.argv[2:])  # click would drop `--`


@app.command("run", context_settings=PASS_ON, rich_help_panel=PANEL_DAEMONS)
def run_command() -> None:
    """Run a command in the cluster and wait for it (`quorate run --help`)."""
    become("run", sys.argv[2:])  # click would drop `--`


@app.command("state", context_settings=PASS_ON)
def use_state() -> None:
    """Get, put, list and watch what schedulers keep (`quorate state --help`)."""
    become("state", sys.argv[2:])  # click would drop `--`


@app.command("journal", context_settings=PASS_ON)
def use_journal() -> None:
    """Read and write journals that schedulers keep (`quorate journal --help`)."""
    become("journal", sys.argv[2:])  # click would drop `--`


@app.command("dev", rich_help_panel=PANEL_TRY)
def run_dev(
    masters: Count = 3,
    agents: Count = 2,
    directory: Directory = "",
) -> None:
    """Run a whole cluster in the foreground until ctrl-C."""
    from quorate.cli.dev.dev import run_dev

    run_dev(masters, agents, directory)


@app.command("demo", rich_help_panel=PANEL_TRY)
def run_demo(
    masters: Count = 3,
    agents: Count = 2,
) -> None:
    """Show what a cluster does when its leading master dies, in half a minute."""
    from quorate.cli.dev.demo import run_demo

    raise SystemExit(run_demo(masters, agents))


def _names_file(error: Exception) -> TypeGuard[OSError]:
    return isinstance(error, OSError) and error.filename is not None


def open_closed_streams() -> None:
    """Have all three standard streams: the next socket would become one that we began without."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            nothing = os.open(os.devnull, os.O_RDWR)  # it is the lowest number that is free
            os.set_inheritable(nothing, True)  # for who takes our place
            setattr(sys, name, open(nothing, mode, closefd=False))  # noqa: SIM115 - until we end


def main() -> None:
    """Run the command line; troubles end with one line and exit status 1, misuse with 2."""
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
