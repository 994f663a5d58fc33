"""Definitions of the `quorate task` verbs."""

from typing import Annotated, Literal

import typer

from protocol.support.flag_values import duration_flag
from quorate.cli.completion import complete_ids
from quorate.cli.nouns import noun_of
from quorate.cli.options import Follow, Output, Plan, Stderr, Tail, Task, on_cluster
from quorate.cli.target import CommandError, Target
from quorate.cli.user_command import CommandAfterName

app = noun_of("tasks", "List, inspect, enter, resize and kill tasks.")


@app.command("logs")
@on_cluster
def read_logs(
    target: Target,
    task: Task,
    *,
    follow: Follow = False,
    stderr: Stderr = False,
    tail: Tail = None,
    previous: Annotated[
        bool,
        typer.Option("-p", "--previous", help="Read the task of a workload that failed last."),
    ] = False,
) -> None:
    """Print a task's output.

    If TASK is the ID or name of a framework, print the output of all its tasks. Any other name
    is looked up as a workload, such as /web or cron:backup.
    """
    from quorate.cli.commands.task.logs import LogOptions, print_log

    options = LogOptions("stderr" if stderr else "stdout", follow, tail)
    if previous:
        from quorate.cli.commands.workload.tasks import print_previous_log

        print_previous_log(target, task, options)
        return
    try:
        is_task = print_log(target, task, options)
    except CommandError as error:
        from quorate.cli.commands.workload.names import find_workload_instead
        from quorate.cli.commands.workload.tasks import print_workload_logs

        print_workload_logs(target, find_workload_instead(target, task, error), options)
        return
    if not is_task:
        from quorate.cli.commands.task.framework_logs import print_framework_logs

        print_framework_logs(target, task, options)


@app.command("exec", cls=CommandAfterName)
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
    interactive: Annotated[
        bool,
        typer.Option(
            "-i",
            "--stdin",
            "--interactive",
            help="Forward stdin, which is also the default. With -t, continue without a terminal "
            "if there is no local one.",
        ),
    ] = False,
) -> None:
    """Run a command in a task's container, forward stdin to it, and exit with its status.

    Every word after the name of the program is passed to the program. If TASK is the name of a
    workload, the command runs in its first running task.
    """
    from quorate.cli.commands.task.exec import run_in_task

    raise SystemExit(
        run_in_task(target, task, command, has_terminal=terminal, is_interactive=interactive)
    )


@app.command("attach")
@on_cluster
def attach_to_task(
    target: Target,
    task: Task,
) -> None:
    """Attach to a task that was started with a terminal or open stdin. Ctrl-P Ctrl-Q detaches."""
    from quorate.cli.commands.task.exec import attach_to_task

    raise SystemExit(attach_to_task(target, task))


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


@app.command("kill")
@on_cluster
def kill_tasks(
    target: Target,
    tasks: Annotated[
        list[str],
        typer.Argument(
            metavar="TASK…",
            help="Tasks to kill, each as TASK or FRAMEWORK/TASK.",
            autocompletion=complete_ids("tasks"),
        ),
    ],
    grace: Annotated[
        float | None,
        typer.Option(
            metavar="DURATION",
            help="Time between a task's kill signal and SIGKILL.",
            show_default="each task's own",
            parser=duration_flag(maximum_s=86_400),
        ),
    ] = None,
    plan: Plan = False,
) -> None:
    """Kill tasks."""
    from quorate.cli.commands.actions import kill_tasks

    kill_tasks(target, tasks, grace, is_plan=plan)


@app.command("resize")
@on_cluster
def resize(
    target: Target,
    task: Task,
    *,
    cpus: Annotated[
        str,
        typer.Option(
            metavar="NUMBER", help="New number of CPUs, such as 2 or 0.5.", show_default="unchanged"
        ),
    ] = "",
    mem: Annotated[
        str,
        typer.Option(
            metavar="SIZE", help="New amount of memory, such as 512MiB.", show_default="unchanged"
        ),
    ] = "",
    wait: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            help="Wait up to this long for the agent to apply the change. 0 returns at once.",
            parser=duration_flag(maximum_s=3600),
        ),
    ] = 30,
    plan: Plan = False,
) -> None:
    """Change a running task's CPUs or memory without restarting it.

    The change is refused if the agent lacks free resources, or if the task
    already uses more memory than the new amount.
    """
    from quorate.cli.commands.task.resize import ResizeOptions, resize

    options = ResizeOptions(task, cpus, mem)
    resize(target, options, wait, is_plan=plan)


@app.command("top")
@on_cluster
def show_busiest(
    target: Target,
    task: Annotated[
        str,
        typer.Argument(metavar="[TASK]", help="Show the recent usage samples of this task only."),
    ] = "",
    *,
    agent: Annotated[
        str,
        typer.Option(
            "--agent", metavar="AGENT", help="Show only the tasks on the agent with this ID."
        ),
    ] = "",
    by: Annotated[
        Literal["cpu", "mem", "io", "net"],
        typer.Option("--by", help="Sort by the usage of this resource, highest first."),
    ] = "cpu",
    count: Annotated[
        int,
        typer.Option(
            "-n", metavar="N", help="Maximum number of tasks to show.", min=1, max=1_000_000
        ),
    ] = 30,
    output: Output = "table",
) -> None:
    """List the tasks with the highest resource usage, as measured by their agents."""
    from quorate.cli.commands.task.top import show_busiest, show_samples

    if task:
        show_samples(target, task, output)
    else:
        show_busiest(target, agent, (by, count), output)
