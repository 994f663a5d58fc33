"""Implementation of `quorate mpirun`."""

import asyncio
import contextlib
import os
import threading
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import uvloop

from protocol.constraints import HOSTNAME
from protocol.messages.values import Constraint
from protocol.parsing.text_files import expand_home
from protocol.support.library_logging import silence_logging
from quorate.cli.commands.mpi.arguments import parse_hosts, split_programs
from quorate.cli.commands.task.terminal import CHUNK_BYTES, may_read_input
from quorate.cli.target import MisuseError, Target
from schedulers.identity import Framework, load_secrets
from schedulers.local_scripts import TaskLayout, rewrite_command
from schedulers.mpi.job import RANKS_MAX, MpiJob, Program
from schedulers.mpi.runner import MpiRunner
from schedulers.run.errors import JobError
from schedulers.run.job import JobOptions, make_member
from schedulers.run.local_files import layout_of
from schedulers.run.progress import ProgressPrinter
from schedulers.task_options import Upload, collect_shared

FAILOVER_S = 60.0  # If this process is killed, the masters kill the job after this time.


def make_job(options: Mapping[str, Any]) -> MpiJob:
    """Return the job that the command's parameters describe. Raises: MisuseError."""
    sections = split_programs(options["ranks"], options["program"] or ())
    programs = tuple(Program(*each) for each in sections)
    if (ranks := sum(each.ranks for each in programs)) > RANKS_MAX:
        raise MisuseError(f"the job has {ranks} ranks; at most {RANKS_MAX} are allowed")
    same = ("cpus", "mem", "disk", "gpus", "name", "image", "disconnect_timeout")
    task = JobOptions(
        command=programs[0].command,
        uris=options["uri"] or (),
        constraints=options["constraints"] or (),
        max_time=options["timeout"],
        no_entrypoint=bool(options["image"]),
        **{name: options[name] for name in same},
        **collect_shared(options),
    )
    try:
        member = make_member(task)
    except JobError as error:
        raise MisuseError(str(error)) from None
    hosts, per_agent = parse_hosts(options["hosts"], options["per_agent"])
    listed = (Constraint(HOSTNAME, tuple(hosts)),) if hosts else ()
    # Without files of its own, the job relies on a file system that the agents share with the user.
    is_shared = not (options["uri"] or options["image"])
    home, directory = expand_home(options["home"]), expand_home(options["wdir"]) or "."
    if is_shared and (options["wdir"] or not task.uploads):
        directory = os.path.abspath(directory)
    layout = replace(layout_of(member.description, task), starts_in_sandbox=directory == ".")
    programs, uploads = _with_local_programs(programs, layout)
    return MpiJob(
        programs,
        member.description,
        replace(member.demand, constraints=(*member.demand.constraints, *listed)),
        per_agent=min(per_agent, ranks),
        home=os.path.abspath(home) if home and is_shared else home,
        directory=directory,
        needs_directory=bool(options["wdir"]),
        is_tagged=options["tag_output"],
        options=tuple(options["mpi_option"] or ()),
        uploads=uploads,
    )


def _with_local_programs(
    programs: Sequence[Program], layout: TaskLayout
) -> tuple[tuple[Program, ...], tuple[Upload, ...]]:
    """Return the programs with the commands that run local files, and all files to send."""
    rewritten, scripts = [], dict[str, Upload]()
    for each in programs:
        command, local = rewrite_command(each.command, layout)
        # Of several scripts with one name, only the first can be sent.
        if local and (upload := local.upload) and scripts.setdefault(upload.path, upload) != upload:
            command = each.command
        rewritten.append(replace(each, command=command))
    return tuple(rewritten), (*layout.uploads, *scripts.values())


def run_job(job: MpiJob, target: Target, role: str, wait_s: float) -> int:
    """Run the job and return its exit status. Raises: MisuseError."""
    silence_logging()
    warn = ProgressPrinter(is_json=False).warn
    try:
        framework = Framework(
            job.template.name,
            ",".join(target.masters),
            (role or target.role or "default",),
            user=job.template.user,
            failover_timeout_s=FAILOVER_S,
            credentials=load_secrets(target.credentials, is_insecure=target.is_insecure),
        )
        if job.uploads:
            from schedulers.task_uploads import add_uploads  # It would slow other jobs' start.

            job = replace(job, template=add_uploads(job.template, framework, job.uploads))
        runner = MpiRunner(job, framework, _read_stdin(), warn)
    except ValueError as error:
        raise MisuseError(str(error)) from None
    result = uvloop.run(runner.run(wait_s))
    if result.text:
        warn(result.text)
    return result.status


async def _read_stdin() -> AsyncIterator[bytes]:
    """Yield the input. It is read in a daemon thread, because a read cannot be cancelled."""
    loop = asyncio.get_running_loop()
    chunks: asyncio.Queue[bytes] = asyncio.Queue()
    is_wanted = threading.Semaphore()

    def read() -> None:
        content = b" "
        while content and is_wanted.acquire():
            try:
                content = os.read(0, CHUNK_BYTES) if may_read_input() else b""
            except OSError:
                content = b""
            with contextlib.suppress(RuntimeError):  # The event loop has closed.
                loop.call_soon_threadsafe(chunks.put_nowait, content)

    threading.Thread(target=read, daemon=True).start()
    while chunk := await chunks.get():
        is_wanted.release()
        yield chunk
