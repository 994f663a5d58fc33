"""Main: the command line of `quorate run`."""

import logging
import signal
from typing import Annotated, Literal

import structlog
import typer
import uvloop

from protocol.errors import QuorateError
from protocol.messages.framework import Revocable
from schedulers.identity import DEFAULT_MASTERS, Framework, load_secrets
from schedulers.run.errors import JobError
from schedulers.run.group_file import GroupFile
from schedulers.run.job import make_job
from schedulers.run.options import collect_job, find_given
from schedulers.run.progress import Screen
from schedulers.run.runner import DETACHED_FAILOVER_S, FAILOVER_S, RunOptions, keep_job, run_job

app = typer.Typer(
    add_completion=False,
    pretty_exceptions_enable=False,
    # What follows the command's name belongs to the command.
    context_settings={"help_option_names": ["-h", "--help"], "allow_interspersed_args": False},
)

PANEL_NETWORK = "Its network"
PANEL_WALLS = "Other isolation than usual, where agents allow it"
PANEL_NEEDS, PANEL_LINK = "What each instance needs", "How to reach the cluster"
PANEL_CHECKS = "How to see that it is well"


@app.command()
def run(
    *,
    context: typer.Context,
    command: Annotated[list[str] | None, typer.Argument(metavar="COMMAND")] = None,
    group: Annotated[
        str,
        typer.Option(
            metavar="FILE",
            help="TOML: tasks that begin and end together, a table for each, with its `command` "
            "and these options as keys.",
        ),
    ] = "",
    name: Annotated[str, typer.Option(help="Of the job; the command's unless given.")] = "",
    instances: Annotated[int, typer.Option("-n", "--instances", help="How many times.")] = 1,
    is_shell: Annotated[bool, typer.Option("--shell", help="Run it by /bin/sh -c.")] = False,
    variables: Annotated[list[str] | None, typer.Option("--env", metavar="NAME=VALUE")] = None,
    uris: Annotated[
        list[str] | None,
        typer.Option(
            "--uri",
            help="Fetched into the sandbox, archives unpacked; #name=…&sha256=…&executable&packed.",
        ),
    ] = None,
    image: Annotated[
        str, typer.Option(help="To run in: debian:12, /srv/app.tar, oci:/srv/images/app:1, …")
    ] = "",
    no_entrypoint: Annotated[
        bool, typer.Option("--no-entrypoint", help="Of the image: the command is all that is run.")
    ] = False,
    user: Annotated[str, typer.Option(help="Whom to run as; the agent's default.")] = "",
    detach: Annotated[
        bool, typer.Option("-d", "--detach", help="Print the tasks' ids and leave; a week at most.")
    ] = False,
    keep: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Remember in the masters' log how far it is: the same again, here or elsewhere, "
            "takes it up, or waits to; so does --keep NAME alone.",
        ),
    ] = "",
    timeout: Annotated[float, typer.Option(help="Seconds to start everything; 0: for ever.")] = 0,
    output: Annotated[
        Literal["text", "json"], typer.Option("-o", "--output", help="How to tell of states.")
    ] = "text",
    cut_off: Annotated[
        float,
        typer.Option(
            help="Seconds without a master after which its agent ends it; 0: never.", min=0
        ),
    ] = 0,
    max_time: Annotated[
        float, typer.Option(help="Seconds it may run, then it is killed; 0: for ever.", min=0)
    ] = 0,
    kill_grace: Annotated[
        float,
        typer.Option(help="Seconds from the kill signal to SIGKILL; 0: the agent's.", min=0),
    ] = 0,
    kill_signal: Annotated[
        str, typer.Option(metavar="NAME", help="That asks it to end; TERM unless given.")
    ] = "",
    cpus: Annotated[str, typer.Option(rich_help_panel=PANEL_NEEDS)] = "0.1",
    mem: Annotated[
        str, typer.Option(help="Limited to 32MiB at least.", rich_help_panel=PANEL_NEEDS)
    ] = "64MiB",
    cpus_limit: Annotated[
        str,
        typer.Option(help="May use so much while others do not.", rich_help_panel=PANEL_NEEDS),
    ] = "",
    mem_limit: Annotated[
        str,
        typer.Option(help="May use so much while the machine has it.", rich_help_panel=PANEL_NEEDS),
    ] = "",
    disk: Annotated[str, typer.Option(rich_help_panel=PANEL_NEEDS)] = "",
    gpus: Annotated[str, typer.Option(rich_help_panel=PANEL_NEEDS)] = "",
    ports: Annotated[int, typer.Option(help="How many.", rich_help_panel=PANEL_NEEDS)] = 0,
    network: Annotated[
        str,
        typer.Option(
            metavar="KIND",
            help="host: the machine's; own: an address of its own behind it.",
            rich_help_panel=PANEL_NETWORK,
        ),
    ] = "",
    publish: Annotated[
        list[str] | None,
        typer.Option(
            metavar="PORT",
            help="Of its own network, such as 80 or 53/udp, at a port of the machine; "
            "31000:80 says at which.",
            rich_help_panel=PANEL_NETWORK,
        ),
    ] = None,
    receive_max: Annotated[
        str,
        typer.Option(
            metavar="RATE", help="10M: so many bits a second.", rich_help_panel=PANEL_NETWORK
        ),
    ] = "",
    send_max: Annotated[
        str, typer.Option(metavar="RATE", help="The same.", rich_help_panel=PANEL_NETWORK)
    ] = "",
    constraints: Annotated[
        list[str] | None,
        typer.Option(
            "--constraint",
            metavar="rack=r1,r2",
            help="Of the agent's attributes; or zone!=a, gen>=3, hostname~db-.*",
            rich_help_panel=PANEL_NEEDS,
        ),
    ] = None,
    preemptible: Annotated[
        bool,
        typer.Option("--preemptible", help="May be ended for a role with less than its share."),
    ] = False,
    priority: Annotated[
        int, typer.Option(metavar="N", help="Of preemptible ones the lower goes first.")
    ] = 0,
    revocable: Annotated[
        bool,
        typer.Option("--revocable", help="Use only what is idle now and may be taken back."),
    ] = False,
    any_region: Annotated[
        bool, typer.Option("--any-region", help="Also where the masters are not.")
    ] = False,
    volumes: Annotated[
        list[str] | None,
        typer.Option(
            "--volume",
            metavar="VOLUME:PATH",
            help="Of the role; where it is in the sandbox; VOLUME:PATH:ro to read it only.",
            rich_help_panel=PANEL_NEEDS,
        ),
    ] = None,
    secrets: Annotated[
        list[str] | None,
        typer.Option(
            "--secret",
            metavar="NAME",
            help="That agents keep for the role; found in secrets/ in the sandbox.",
            rich_help_panel=PANEL_NEEDS,
        ),
    ] = None,
    tty: Annotated[
        bool, typer.Option("--tty", help="With a terminal, for `quorate attach`.")
    ] = False,
    stdin: Annotated[
        bool, typer.Option("--stdin", help="With input, for `quorate attach`.")
    ] = False,
    checks: Annotated[
        list[str] | None,
        typer.Option(
            "--check",
            metavar="CHECK",
            help="tcp:PORT, http:PORT/PATH, https:PORT/PATH or command:COMMAND; it is killed when "
            "that fails. Without a port: its first.",
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = None,
    ready_checks: Annotated[
        list[str] | None,
        typer.Option(
            "--ready",
            metavar="CHECK",
            help="The same, only to tell whether it is ready.",
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = None,
    check_delay: Annotated[
        float, typer.Option(help="Seconds to the first.", min=0, rich_help_panel=PANEL_CHECKS)
    ] = 0,
    check_interval: Annotated[
        float, typer.Option(help="Seconds between two; 0: 10.", min=0, rich_help_panel=PANEL_CHECKS)
    ] = 0,
    check_timeout: Annotated[
        float,
        typer.Option(help="Seconds for an answer; 0: 10.", min=0, rich_help_panel=PANEL_CHECKS),
    ] = 0,
    check_grace: Annotated[
        float,
        typer.Option(
            help="Seconds in which it is not killed for them, until it has passed once.",
            min=0,
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = 0,
    check_failures: Annotated[
        int,
        typer.Option(help="In a row, to be killed; 0: 3.", min=0, rich_help_panel=PANEL_CHECKS),
    ] = 0,
    capabilities: Annotated[
        list[str] | None,
        typer.Option("--cap", metavar="NET_ADMIN", help="Of root.", rich_help_panel=PANEL_WALLS),
    ] = None,
    devices: Annotated[
        list[str] | None,
        typer.Option("--device", metavar="/dev/fuse", rich_help_panel=PANEL_WALLS),
    ] = None,
    host_paths: Annotated[
        list[str] | None,
        typer.Option(
            "--host-path",
            metavar="SOURCE[:PATH][:ro]",
            help="Of the machine, and where it is seen.",
            rich_help_panel=PANEL_WALLS,
        ),
    ] = None,
    writable_root: Annotated[
        bool,
        typer.Option(
            "--writable-root", help="Change the machine's files.", rich_help_panel=PANEL_WALLS
        ),
    ] = False,
    unfiltered: Annotated[
        bool,
        typer.Option("--unfiltered", help="Make any system call.", rich_help_panel=PANEL_WALLS),
    ] = False,
    pin: Annotated[
        bool,
        typer.Option("--pin", help="Cpus without other pinned tasks.", rich_help_panel=PANEL_WALLS),
    ] = False,
    process_limits: Annotated[
        list[str] | None,
        typer.Option("--ulimit", metavar="NOFILE=SOFT[:HARD]", rich_help_panel=PANEL_WALLS),
    ] = None,
    io_weight: Annotated[
        int,
        typer.Option(help="1 to 1000; 100 unless given.", min=0, rich_help_panel=PANEL_WALLS),
    ] = 0,
    read_max: Annotated[
        str,
        typer.Option("--read-disk-max", help="Bytes a second.", rich_help_panel=PANEL_WALLS),
    ] = "",
    write_max: Annotated[
        str,
        typer.Option("--write-disk-max", help="Bytes a second.", rich_help_panel=PANEL_WALLS),
    ] = "",
    role: Annotated[str, typer.Option(rich_help_panel=PANEL_LINK)] = "default",
    masters: Annotated[
        str,
        typer.Option(envvar="QUORATE_MASTERS", metavar="LIST", rich_help_panel=PANEL_LINK),
    ] = "",
    credentials: Annotated[
        str,
        typer.Option(envvar="QUORATE_CREDENTIALS", metavar="FILE", rich_help_panel=PANEL_LINK),
    ] = "",
    insecure: Annotated[
        bool, typer.Option("--insecure", help="Show no secret.", rich_help_panel=PANEL_LINK)
    ] = False,
) -> None:
    """Run a command in the cluster, show its output, and end with its exit status.

    It is killed when this command is interrupted. Detached, it runs on by itself,
    for a week at most: then its framework, which nobody speaks for, is removed. So does what is
    kept when this command is killed, until it is taken up.
    """
    given = locals()
    # A person reads what the screen says, not what the links say of themselves.
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    screen = Screen(is_json=output == "json")
    try:
        given["name"] = name = name or keep
        job = None  # what is kept
        if group:
            job = GroupFile(group, context).make_job(name, instances)
        elif not keep or find_given(context):
            job = make_job(collect_job(given))
        framework = Framework(
            name=job.name if job else name,
            masters=masters or DEFAULT_MASTERS,
            roles=(role,),
            user=user,
            failover_timeout_s=DETACHED_FAILOVER_S if detach else FAILOVER_S,
            revocable=Revocable.ONLY if revocable else Revocable.REFUSED,
            is_region_aware=any_region,
            credentials=load_secrets(credentials, is_insecure=insecure),
        )
        if keep and detach:
            raise JobError("--keep beside --detach: nobody stays whose place could be taken")
        options = RunOptions(detach, timeout)
        if keep:
            status = uvloop.run(keep_job(keep, job, framework, screen, options))
        else:
            assert job is not None
            status = uvloop.run(run_job(job, framework, screen, options))
    except (JobError, ValueError) as error:
        screen.warn(str(error))
        raise SystemExit(2) from None
    except QuorateError as fault:
        screen.warn(str(fault))
        raise SystemExit(1) from None
    except KeyboardInterrupt:  # while it waited for others
        raise SystemExit(128 + signal.SIGINT) from None
    raise SystemExit(status)


def main() -> None:
    """Run the command line."""
    app(prog_name="quorate run")
