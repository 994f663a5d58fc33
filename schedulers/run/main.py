"""The command line of `quorate run`."""

import signal
from dataclasses import replace
from functools import cache, partial
from typing import Annotated, Literal

import typer
import uvloop

from protocol import contexts
from protocol.errors import QuorateError
from protocol.messages.framework import Revocable
from protocol.support import task_flags
from protocol.support.flag_aliases import with_hidden_aliases
from protocol.support.flag_values import duration_flag
from protocol.support.library_logging import silence_logging
from schedulers.identity import DEFAULT_MASTERS, Framework, load_secrets
from schedulers.run.errors import JobError
from schedulers.run.job import DETACHED_FAILOVER_S, make_job
from schedulers.run.local_files import advise_upload, make_member_with_files
from schedulers.run.options import collect_job, find_given
from schedulers.run.progress import ProgressPrinter
from schedulers.run.runner import (
    FAILOVER_S,
    RunOptions,
    run_durable_job,
    run_job,
)
from schedulers.run.task_flags import CHECK_FAILURES, CHECK_INTERVAL_S, CHECK_TIMEOUT_S

app = typer.Typer(
    add_completion=False,
    pretty_exceptions_enable=False,
    # Arguments after the program's name belong to that program.
    context_settings={"help_option_names": ["-h", "--help"], "allow_interspersed_args": False},
)

NOT_FOUND = 127
INSTANCE = "each instance"
PANEL_RESOURCES = task_flags.RESOURCES
PANEL_NETWORK = "Network"
PANEL_CHECKS = "Health and readiness checks"
PANEL_ISOLATION = task_flags.ISOLATION
PANEL_CLUSTER = "Cluster connection"

OLD_FLAGS = {
    "--durable": "--keep",
    "--disconnect-timeout": "--cut-off",
    "--no-seccomp": "--unfiltered",
    "--health-check": "--check",
    "--readiness-check": "--ready",
}


@app.command(cls=with_hidden_aliases(OLD_FLAGS))
def run(
    *,
    context: typer.Context,
    command: Annotated[
        list[str] | None,
        typer.Argument(metavar="COMMAND", help="The program to run, followed by its arguments."),
    ] = None,
    group: Annotated[
        str,
        typer.Option(
            metavar="FILE",
            help="Run a task group from a TOML file. Each table describes one task, with "
            "`command` and these options as keys. The tasks start and stop together.",
        ),
    ] = "",
    name: Annotated[
        str,
        typer.Option(metavar="NAME", show_default="the program's name", help="Name of the job."),
    ] = "",
    instances: Annotated[
        int, typer.Option("-n", "--instances", metavar="N", help="Number of instances to run.")
    ] = 1,
    is_shell: Annotated[
        bool, typer.Option("--shell", help="Run the command with /bin/sh -c.")
    ] = False,
    variables: Annotated[list[str] | None, task_flags.env_flag("-e")] = None,
    uris: Annotated[
        list[str] | None,
        typer.Option(
            "--uri",
            metavar="URI",
            help="Fetch a file into the sandbox and extract it if it is an archive. Append # and "
            "any of name=NAME, sha256=DIGEST, executable, packed (do not extract) and shared "
            "(extract once per agent, read-only), joined by &. Repeatable.",
            rich_help_panel=task_flags.SOFTWARE,
        ),
    ] = None,
    image: task_flags.Image = "",
    no_entrypoint: Annotated[
        bool,
        typer.Option(
            "--no-entrypoint",
            help="Ignore the image's entrypoint and run only the command.",
            rich_help_panel=task_flags.SOFTWARE,
        ),
    ] = False,
    user: task_flags.User = "",
    detach: Annotated[
        bool,
        typer.Option(
            "-d",
            "--detach",
            help="Print the task IDs and exit. The tasks keep running for up to a week.",
        ),
    ] = False,
    durable: Annotated[
        str,
        typer.Option(
            "--durable",
            metavar="NAME",
            help="Record the job's progress under this name in the masters' log. Run the same "
            "command, or only --durable NAME, on any host to resume the job or to stand by "
            "for it.",
        ),
    ] = "",
    timeout: Annotated[
        float,
        typer.Option(
            parser=duration_flag(),
            metavar="DURATION",
            help="Fail if the tasks have not all started within this time. 0 means no limit.",
        ),
    ] = 0,
    output: Annotated[
        Literal["text", "json"],
        typer.Option("-o", "--output", help="Format of the task status messages."),
    ] = "text",
    disconnect_timeout: Annotated[
        float,
        typer.Option(
            "--disconnect-timeout",
            metavar="DURATION",
            parser=duration_flag(),
            help="Kill a task when its agent has had no connection to a master for this long. 0 "
            "means never.",
        ),
    ] = 0,
    max_time: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(),
            help="Kill a task after it has run for this long. 0 means no limit.",
        ),
    ] = 0,
    kill_grace: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(),
            show_default="set by the agent",
            help="Time between the kill signal and SIGKILL.",
        ),
    ] = 0,
    kill_signal: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            show_default="the image's StopSignal, or TERM",
            help="Signal that asks a task to stop.",
        ),
    ] = "",
    cpus: Annotated[str, task_flags.cpus_flag(INSTANCE)] = "0.1",
    mem: Annotated[
        str,
        task_flags.mem_flag(
            f"{INSTANCE}. The enforced limit is at least 32MiB", "", "-m", "--memory"
        ),
    ] = "64MiB",
    cpus_limit: task_flags.CpusLimit = "",
    mem_limit: task_flags.MemLimit = "",
    disk: Annotated[str, task_flags.disk_flag(INSTANCE)] = "",
    gpus: Annotated[str, task_flags.gpus_flag(INSTANCE)] = "",
    ports: Annotated[
        int,
        typer.Option(
            metavar="N",
            help="Number of host ports to allocate to each instance, as $PORT0, $PORT1 and so on.",
            rich_help_panel=PANEL_RESOURCES,
        ),
    ] = 0,
    network: Annotated[
        str,
        typer.Option(
            metavar="MODE",
            show_default="host",
            help="Network mode. `host` shares the host's network, and `bridge` gives each "
            "instance its own IP address. The other network options imply `bridge`.",
            rich_help_panel=PANEL_NETWORK,
        ),
    ] = "",
    publish: Annotated[
        list[str] | None,
        typer.Option(
            "-p",
            "--publish",
            metavar="PORT",
            help="Publish a container port, such as 80 or 53/udp, on a host port. 31000:80 "
            "selects the host port. Repeatable.",
            rich_help_panel=PANEL_NETWORK,
        ),
    ] = None,
    receive_max: Annotated[
        str,
        typer.Option(
            metavar="RATE",
            help="Limit inbound traffic to this many bits per second, such as 10M.",
            rich_help_panel=PANEL_NETWORK,
        ),
    ] = "",
    send_max: Annotated[
        str,
        typer.Option(
            metavar="RATE",
            help="Limit outbound traffic to this many bits per second, such as 10M.",
            rich_help_panel=PANEL_NETWORK,
        ),
    ] = "",
    constraints: task_flags.Constraints = None,
    preemptible: Annotated[
        bool,
        typer.Option(
            "--preemptible",
            help="Allow the tasks to be preempted for a role that is below its fair share.",
        ),
    ] = False,
    priority: Annotated[
        int,
        typer.Option(
            metavar="N",
            help="Preemption priority. Tasks with a lower priority are preempted first.",
            min=-(2**31),
            max=2**31 - 1,
        ),
    ] = 0,
    revocable: Annotated[
        bool,
        typer.Option(
            "--revocable",
            help="Use only revocable resources, which are idle now and can be revoked at any time.",
        ),
    ] = False,
    any_region: Annotated[
        bool,
        typer.Option("--any-region", help="Allow placement on agents outside the masters' region."),
    ] = False,
    volumes: Annotated[
        list[str] | None,
        typer.Option(
            "--volume",
            metavar="VOLUME:PATH",
            help="Mount a persistent volume of the role at PATH in the sandbox, or at an absolute "
            "PATH in the image. Append `:ro` to mount it read-only. Repeatable.",
            rich_help_panel=PANEL_RESOURCES,
        ),
    ] = None,
    uploads: task_flags.Uploads = None,
    secrets: task_flags.Secrets = None,
    secret_variables: task_flags.SecretVariables = None,
    secret_files: task_flags.SecretFiles = None,
    tty: Annotated[
        bool, typer.Option("--tty", help="Allocate a terminal for use with `quorate task attach`.")
    ] = False,
    stdin: Annotated[
        bool,
        typer.Option(
            "--stdin", help="Keep standard input open for use with `quorate task attach`."
        ),
    ] = False,
    checks: Annotated[
        list[str] | None,
        typer.Option(
            "--health-check",
            metavar="CHECK",
            help="Kill a task when this check fails: tcp:PORT, http:PORT/PATH, https:PORT/PATH "
            "or command:COMMAND. PORT defaults to the task's first port. Repeatable.",
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = None,
    ready_checks: Annotated[
        list[str] | None,
        typer.Option(
            "--readiness-check",
            metavar="CHECK",
            help="Report a task as ready while this check passes. The syntax is that of "
            "--health-check. Repeatable.",
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = None,
    check_delay: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(),
            help="Time before the first check.",
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = 0,
    check_interval: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(),
            help="Time between checks.",
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = CHECK_INTERVAL_S,
    check_timeout: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(),
            help="Time after which an unanswered check fails.",
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = CHECK_TIMEOUT_S,
    check_grace: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(),
            help="Ignore failed health checks for this long after the start, or until the first "
            "success.",
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = 0,
    check_failures: Annotated[
        int,
        typer.Option(
            metavar="N",
            min=0,
            max=1_000_000,
            help="Number of consecutive failed health checks after which a task is killed.",
            rich_help_panel=PANEL_CHECKS,
        ),
    ] = CHECK_FAILURES,
    capabilities: Annotated[
        list[str] | None,
        typer.Option(
            "--cap",
            metavar="NAME",
            help="Grant a Linux capability, such as NET_ADMIN. Repeatable.",
            rich_help_panel=PANEL_ISOLATION,
        ),
    ] = None,
    host_paths: task_flags.HostPaths = None,
    devices: task_flags.Devices = None,
    writable_root: Annotated[
        bool,
        typer.Option(
            "--writable-root",
            help="Allow writes to the host's root filesystem.",
            rich_help_panel=PANEL_ISOLATION,
        ),
    ] = False,
    no_seccomp: Annotated[
        bool,
        typer.Option(
            "--no-seccomp",
            help="Disable the seccomp system call filter.",
            rich_help_panel=PANEL_ISOLATION,
        ),
    ] = False,
    pin: Annotated[
        bool,
        typer.Option(
            "--pin",
            help="Pin each instance to CPUs that no other pinned task uses.",
            rich_help_panel=PANEL_ISOLATION,
        ),
    ] = False,
    process_limits: Annotated[
        list[str] | None,
        typer.Option(
            "--ulimit",
            metavar="NAME=SOFT[:HARD]",
            help="Set a process resource limit, such as NOFILE=1024:4096. Repeatable.",
            rich_help_panel=PANEL_ISOLATION,
        ),
    ] = None,
    io_weight: Annotated[
        int,
        typer.Option(
            metavar="N",
            min=0,
            max=1000,
            show_default="the kernel's, 100",
            help="Relative weight for disk I/O, from 1 to 1000.",
            rich_help_panel=PANEL_ISOLATION,
        ),
    ] = 0,
    read_max: Annotated[
        str,
        typer.Option(
            "--read-disk-max",
            metavar="SIZE",
            help="Limit disk reads to this many bytes per second, such as 20MiB.",
            rich_help_panel=PANEL_ISOLATION,
        ),
    ] = "",
    write_max: Annotated[
        str,
        typer.Option(
            "--write-disk-max",
            metavar="SIZE",
            help="Limit disk writes to this many bytes per second, such as 20MiB.",
            rich_help_panel=PANEL_ISOLATION,
        ),
    ] = "",
    role: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Role whose resources the job uses.",
            show_default="the stored context's role, or default",
            rich_help_panel=PANEL_CLUSTER,
        ),
    ] = "default",
    masters: Annotated[
        str,
        typer.Option(
            envvar="QUORATE_MASTERS",
            metavar="LIST",
            help="Comma-separated host:port addresses of the masters. A running `quorate dev` "
            "cluster, or else the stored context, takes precedence over the default.",
            rich_help_panel=PANEL_CLUSTER,
        ),
    ] = DEFAULT_MASTERS,
    credentials: Annotated[
        str,
        typer.Option(
            envvar="QUORATE_CREDENTIALS",
            metavar="FILE",
            help="Credentials file for authenticating to the masters.",
            rich_help_panel=PANEL_CLUSTER,
        ),
    ] = "",
    insecure: Annotated[
        bool,
        typer.Option(
            "--insecure",
            help="Connect without authentication. For local testing only.",
            rich_help_panel=PANEL_CLUSTER,
        ),
    ] = False,
) -> None:
    """Run a command in the cluster, show its output, and exit with its status.

    Interrupting `quorate run` kills the tasks. With --detach, the tasks keep
    running for up to a week, after which the masters remove their framework. The
    same limit applies to a --durable job whose `quorate run` process was killed,
    until another process resumes it.
    """
    given = locals()
    silence_logging()
    progress = ProgressPrinter(is_json=output == "json")

    @cache
    def find_framework() -> Framework:
        source = context.get_parameter_source("role")
        is_default = source is not None and source.name == "DEFAULT"
        return Framework(
            name=name,
            masters=masters or DEFAULT_MASTERS,
            roles=((contexts.default_role(credentials) if is_default else "") or role,),
            user=user,
            failover_timeout_s=DETACHED_FAILOVER_S if detach else FAILOVER_S,
            revocable=Revocable.ONLY if revocable else Revocable.REFUSED,
            is_region_aware=any_region,
            credentials=load_secrets(credentials, is_insecure=insecure),
        )

    make_member = partial(make_member_with_files, find_framework=find_framework)
    try:
        given["name"] = name = name or durable
        job = None  # None resumes the recorded durable job.
        if group:
            from schedulers.run.group_file import GroupFile  # Other jobs need no TOML parser.

            job = GroupFile(group, context, make_member).make_job(name, instances)
        elif not durable or find_given(context):
            job = make_job(collect_job(given), make_member)
        framework = replace(find_framework(), name=job.name if job else name)
        if durable and detach:
            raise JobError(
                "--durable cannot be combined with --detach: a durable job needs a running "
                "scheduler"
            )
        options = RunOptions(detach, timeout)
        if durable:
            status = uvloop.run(run_durable_job(durable, job, framework, progress, options))
        else:
            assert job is not None
            status = uvloop.run(run_job(job, framework, progress, options))
    except (JobError, ValueError) as error:
        progress.warn(str(error))
        raise SystemExit(2) from None
    except QuorateError as error:
        progress.warn(str(error))
        raise SystemExit(1) from None
    except KeyboardInterrupt:  # Interrupted while on standby.
        raise SystemExit(128 + signal.SIGINT) from None
    if status == NOT_FOUND and job and command and (advice := advise_upload(job, command[0])):
        progress.warn(advice)
    raise SystemExit(status)


def main() -> None:
    """Run the command line."""
    app(prog_name="quorate run")
