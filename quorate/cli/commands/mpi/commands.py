"""The options of `quorate mpirun`."""

from typing import Annotated, Any

import typer

from protocol.support import task_flags
from protocol.support.flag_values import duration_flag
from quorate.cli.commands.mpi.arguments import MpirunCommand
from quorate.cli.options import Credentials, Insecure, Masters
from quorate.cli.target import find_target

app = typer.Typer(
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"], "allow_interspersed_args": False},
)

MPI, RESOURCES, SOFTWARE = "Options of mpirun", task_flags.RESOURCES, task_flags.SOFTWARE
RANK = "each rank"


def _option(panel: str, metavar: str, text: str, *names: str, **more: Any) -> Any:
    return typer.Option(*names, metavar=metavar, help=text, rich_help_panel=panel, **more)


def _duration(panel: str, text: str) -> Any:
    return _option(panel, "DURATION", f"{text} 0 means no limit.", parser=duration_flag())


@app.command(cls=MpirunCommand)
def mpirun(
    *,
    program: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="PROGRAM",
            help="The program and its arguments. Further programs follow `: -n N`.",
        ),
    ] = None,
    ranks: Annotated[
        int, _option(MPI, "N", "Number of ranks. Also -np.", "-n", "--ranks", min=1)
    ] = 1,
    per_agent: Annotated[
        int,
        _option(
            MPI,
            "N",
            "Ranks on each agent. Also -ppn, -npernode and -N.",
            min=0,
            show_default="as many as fit",
        ),
    ] = 0,
    variables: Annotated[
        list[str] | None, task_flags.env_flag(note="Also -x and -genv NAME VALUE.")
    ] = None,
    wdir: Annotated[
        str,
        _option(
            MPI,
            "DIR",
            "Working directory of the ranks.",
            show_default="the current directory if the agent has it, or else the sandbox",
        ),
    ] = "",
    tag_output: Annotated[
        bool, _option(MPI, "", "Prefix each line with its rank. Also -l.", "--tag-output")
    ] = False,
    hosts: Annotated[
        str, _option(MPI, "LIST", "Use only the agents with these host names. Also -H.")
    ] = "",
    timeout: Annotated[float, _duration(MPI, "Kill the job after it has run this long.")] = 0,
    mpi_option: Annotated[
        list[str] | None,
        _option(
            MPI,
            "WORD",
            "Pass a word on to mpiexec. Can be repeated. --mca, --bind-to, --map-by and --rank-by "
            "are passed on directly.",
        ),
    ] = None,
    cpus: Annotated[str, task_flags.cpus_flag(RANK)] = "1",
    mem: Annotated[str, task_flags.mem_flag(RANK)] = "512MiB",
    cpus_limit: task_flags.CpusLimit = "",
    mem_limit: task_flags.MemLimit = "",
    disk: Annotated[str, task_flags.disk_flag(RANK)] = "",
    gpus: Annotated[str, task_flags.gpus_flag(RANK)] = "",
    constraints: task_flags.Constraints = None,
    role: Annotated[
        str,
        _option(
            RESOURCES,
            "NAME",
            "Role whose resources the job uses.",
            show_default="the stored context's role, or default",
        ),
    ] = "",
    wait_timeout: Annotated[
        float, _duration(RESOURCES, "Give up if the job has not started after this time.")
    ] = 0,
    disconnect_timeout: Annotated[
        float,
        _duration(RESOURCES, "An agent kills its ranks after this long without a leading master."),
    ] = 60,
    home: Annotated[
        str,
        _option(
            SOFTWARE,
            "DIR",
            "The MPI installation on the agents. With --uri, it may be relative to the sandbox.",
            show_default="mpiexec on the agents' PATH",
        ),
    ] = "",
    uri: Annotated[
        list[str] | None,
        _option(SOFTWARE, "URI", "Fetch a file or archive into each sandbox. Can be repeated."),
    ] = None,
    image: task_flags.Image = "",
    user: task_flags.User = "",
    uploads: task_flags.Uploads = None,
    secrets: task_flags.Secrets = None,
    secret_variables: task_flags.SecretVariables = None,
    secret_files: task_flags.SecretFiles = None,
    host_paths: task_flags.HostPaths = None,
    devices: task_flags.Devices = None,
    name: Annotated[
        str, _option(SOFTWARE, "NAME", "Name of the job.", show_default="the program's name")
    ] = "",
    masters: Masters = "",
    credentials: Credentials = "",
    insecure: Insecure = False,
) -> None:
    """Run an MPICH or Open MPI program in the cluster, and exit with its status.

    All ranks start together. A failed rank or a lost agent ends the whole job.
    """
    options = locals()
    from quorate.cli.commands.mpi.run import make_job, run_job  # The help needs no cluster client.

    job = make_job(options)
    raise typer.Exit(run_job(job, find_target(masters, credentials, insecure), role, wait_timeout))
