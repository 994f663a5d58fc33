"""`quorate demo`: a narrated run of tasks, a service and jobs, during which leaders are killed."""

import asyncio
import contextlib
import json
import os
import re
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import uvloop
from rich.console import Console
from rich.markup import escape
from rich.text import Text

from protocol.errors import QuorateError, Unavailable
from protocol.messages.operator import ListTasks, MasterView, TaskView
from protocol.support.library_logging import silence_logging
from protocol.support.stop_signals import discard_closed_output
from protocol.support.tables import format_table
from protocol.support.text import count_of
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import identify, list_all, now_ns, query_all_masters
from quorate.cli.commands.lists import fetch
from quorate.cli.commands.task.logs import read_log
from quorate.cli.dev import demo_definitions
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.demo_framework import OfferHolder
from quorate.cli.dev.demo_workloads import Workload, shell_job
from quorate.cli.dev.processes import Child, remove_tree
from quorate.cli.output.tables import COLUMNS, STYLES, exit_of
from quorate.cli.target import CommandError, MisuseError

POLL_S = 0.1
RUNNING_S_MAX = 10.0
FAILOVER_S_MAX = 10.0
FINISH_S_MAX = 10.0
COMMAND_S_MAX = 60.0
TASK_PORTS_FROM = 30_000  # apart from those of a dev cluster on this host
LEFT_RUNNING_S = 1.5  # Long enough for the tasks' counters to advance after the failover.
# A single agent must fit all tasks. With several agents, smaller ones spread the tasks.
AGENT_CPUS = {1: 4}
AGENT_CPUS_DEFAULT = 2


def run_demo(masters: int, agents: int) -> int:
    """Run the demo and return the exit status, which is 0 if all its checks passed.

    Raises: MisuseError for two masters, which lose their quorum when one fails.
    """
    if masters == 2:
        raise MisuseError(
            "--masters 2: two masters lose their quorum if one fails; use 1, or 3 or more"
        )
    silence_logging()
    return uvloop.run(_run(masters, agents))


async def _run(masters: int, agents: int) -> int:
    console = DemoConsole(width=shutil.get_terminal_size((80, 25)).columns, highlight=False)
    directory = Path(tempfile.mkdtemp(prefix="quorate-demo-"))
    cpus = AGENT_CPUS.get(agents, AGENT_CPUS_DEFAULT)
    cluster = EmbeddedCluster(
        masters,
        agents,
        directory,
        resources=f"cpus:{cpus};mem:1GiB",
        task_ports_from=TASK_PORTS_FROM,
        is_secure=True,
    )
    demo = Demo(cluster, console)
    playing = asyncio.get_running_loop().create_task(demo.run())
    console.on_closed = playing.cancel
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, playing.cancel)
    try:
        await playing
    except asyncio.CancelledError:
        discard_closed_output()
        console.print("\n[bold]interrupted[/]: stopping the cluster")
        return 1 if console.quiet else 130
    except (CommandError, QuorateError, TimeoutError) as error:
        console.print(f"\n[bold red]The demo failed:[/] {escape(str(error))}")
        console.print(escape(cluster.tails()), highlight=False)
        return 1
    finally:
        demo.stop()
        await cluster.stop()
        remove_tree(directory)
    return 0


class DemoConsole(Console):
    """A console that reports a closed pipe. Rich's default would exit without cleaning up."""

    on_closed: Callable[[], object]

    def on_broken_pipe(self) -> None:
        """Discard further output and notify the demo."""
        self.quiet = True
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        self.on_closed()


class Demo:
    """The steps of the demo."""

    def __init__(self, cluster: EmbeddedCluster, console: Console) -> None:
        self._cluster = cluster
        self._console = console
        self._step = 0
        self._workloads: list[Workload] = []
        self._began_s = time.monotonic()

    async def run(self) -> None:
        """Run all steps. Raises: CommandError or QuorateError if a check fails."""
        await self._start_cluster()
        self._explain_isolation()
        await self._show_offers()
        before = await self._run_tasks()
        failover_s = await self._kill_leader()
        after = await self._check_tasks(before)
        await self._run_another()
        await self._finish(after)
        await self._deploy_service()
        await self._update_service()
        await self._run_jobs()
        self._summarise(failover_s, len(before))

    def stop(self) -> None:
        """Kill the schedulers that are still running."""
        for workload in self._workloads:
            workload.stop()

    async def _start_cluster(self) -> None:
        masters, agents = len(self._cluster.masters), len(self._cluster.agents)
        self._say_step(f"Start {count_of(masters, 'master')} and {count_of(agents, 'agent')}")
        began_s = time.monotonic()
        await self._cluster.start()
        self._say(
            f"Ready after {time.monotonic() - began_s:.1f} s; files in {self._cluster.directory}"
        )
        await self._show("masters")
        await self._show("agents")

    def _explain_isolation(self) -> None:
        self._say_step("Task isolation on this host")
        log = self._cluster.agents[0].log.read_text(errors="replace")
        enforced = re.search(r"isolation=(\S+)", log)
        self._say(f"Enforced: {enforced[1] if enforced else 'nothing'}")
        for reduction in re.findall(r"reduction=['\"]?(.*?)['\"]?$", log, re.MULTILINE):
            self._say(f"Reduced: {reduction}")
        if os.geteuid() != 0:
            self._say("As root (or with delegated cgroups) agents enforce more.")

    async def _show_offers(self) -> None:
        self._say_step("A framework receives offers of the free resources")
        holder = OfferHolder(self._cluster.target, "idle")
        try:
            await holder.await_offer()
            await self._show("offers")
        finally:
            await holder.leave()
        self._say("The framework exits without answering, which releases its offers.")

    async def _run_tasks(self) -> Sequence[TaskView]:
        self._say_step("Two frameworks accept offers and launch tasks")
        self._say("Each task writes a counter to a file in its sandbox until it is stopped.")
        self._say("The report task then fails on purpose, with exit code 3.")
        counting = (
            'echo "counting as pid $$ in $QUORATE_SANDBOX"; i=0; '
            "until [ -e enough ] || [ $i -ge 300 ]; "
            "do i=$((i+1)); echo $i >> ticks; sleep 0.2; done; "
        )
        wanted = 0
        for name, role, count, status in (("web", "web", 2, 0), ("report", "batch", 1, 3)):
            command = f'{counting} echo "counted to $i"; exit {status}'
            await self._start(shell_job(name, role, count, command, status))
            wanted += count
        views: Sequence[TaskView] = ()
        async with asyncio.timeout(RUNNING_S_MAX):
            while sum(view.status.state.name == "RUNNING" for view in views) < wanted:
                await asyncio.sleep(POLL_S)
                views = await self._cluster.list_tasks()
        for subject in ("agents", "tasks", "roles"):
            await self._show(subject)
        return views

    async def _kill_leader(self) -> float:
        """Kill the leader with SIGKILL and return the duration of the outage."""
        leader = await self._cluster.leader()
        if leader is None:
            raise CommandError("no leader")
        child = self._cluster.masters[leader]
        is_alone = len(self._cluster.masters) == 1
        again = ", and restart it" if is_alone else ""
        self._say_step(f"kill -9 the leading master, {child.name} (pid {child.pid}){again}")
        served_s = await (self._restart(child) if is_alone else self._await_successor(child))
        masters = await query_all_masters(self._cluster.target)
        self._show_views(MasterView, masters)
        now = next((view.address for view in masters if view.role == "leader"), "")
        self._say(f"{now} is the leader and responded {served_s:.2f} s after the kill.")
        return served_s

    async def _await_successor(self, leader: Child) -> float:
        """Kill the leader and return the time until another master responds."""
        addresses, identity = self._cluster.addresses, identify(self._cluster.target)
        client = await OperatorClient.connect(addresses, identity, FAILOVER_S_MAX)
        try:
            leader.kill()
            began_s = time.monotonic()
            await list_all(client, ListTasks())
            return time.monotonic() - began_s
        finally:
            await client.close()

    async def _restart(self, leader: Child) -> float:
        """Kill and restart the only master, and return the time until it responds."""
        leader.kill()
        began_s = time.monotonic()
        leader.start()
        async with asyncio.timeout(FAILOVER_S_MAX):
            while True:
                with contextlib.suppress(Unavailable):
                    await self._cluster.list_tasks()
                    return time.monotonic() - began_s

    async def _check_tasks(self, before: Sequence[TaskView]) -> Sequence[TaskView]:
        self._say_step("The new leader knows every task, and no task was interrupted")
        ticks = [await self._count_ticks(view) for view in before]
        started = [_start_ticks(view.status.pid) for view in before]
        await self._cluster.settle()
        await asyncio.sleep(LEFT_RUNNING_S)
        after = await self._cluster.list_tasks()
        await self._show("tasks")
        if _identities(after) != _identities(before):
            raise CommandError("the tasks or their processes are not the same as before")
        if None in started or [_start_ticks(view.status.pid) for view in before] != started:
            raise CommandError("a task's process is gone")
        for view, counted in zip(before, ticks, strict=True):
            now = await self._count_ticks(view)
            if now <= counted:
                raise CommandError(f"{_key(view)} is stuck at {now} ticks")
            self._say(f"{_key(view)}: pid {view.status.pid} as before, counted {counted} to {now}")
        return after

    async def _run_another(self) -> None:
        self._say_step("New work runs too: quorate run -- echo hello from the new leader")
        workload = await self._start(shell_job("hello", "web", 1, "echo hello from the new leader"))
        await workload.finish(FINISH_S_MAX)

    async def _finish(self, views: Sequence[TaskView]) -> None:
        self._say_step("Stop the tasks and check their exit statuses")
        for ticks in self._cluster.directory.glob("a*/sandboxes/*/*/ticks"):
            (ticks.parent / "enough").touch()  # Each task exits when this file appears.
        for workload in self._workloads:
            await workload.finish(FINISH_S_MAX)
        ended = await self._cluster.list_tasks(is_all=True)
        self._show_views(TaskView, ended)
        known = {_key(view): view for view in ended}
        for view in views:
            found = known.get(_key(view))
            wanted = "3" if view.role == "batch" else "0"
            if found is None or exit_of(found) != wanted:
                status = exit_of(found) if found else "unknown"
                raise CommandError(f"the exit status of {_key(view)} is {status}, not {wanted}")

    async def _deploy_service(self) -> None:
        self._say_step("Deploy a web service")
        for master in self._cluster.masters:
            if not master.is_running:
                self._say(f"{master.name} is started again.")
                master.start()
        await self._cluster.start_schedulers(["services", "cron"])
        self._write("hello.json", demo_definitions.web_service("version 1"))
        await self._quorate("service", "apply", "hello.json")
        await self._check_service("version 1")

    async def _update_service(self) -> None:
        self._say_step("Start a rolling update")
        self._write("hello.json", demo_definitions.web_service("version 2"))
        update = await self._start(Workload("service", ("service", "apply", "hello.json")))
        async with asyncio.timeout(COMMAND_S_MAX):
            while not update.has_output:  # noqa: ASYNC110 - It is another process.
                await asyncio.sleep(POLL_S)
        await self._kill_leader()
        await update.finish(COMMAND_S_MAX)
        await self._check_service("version 2")

    async def _check_service(self, expected: str) -> None:
        urls = await asyncio.to_thread(demo_definitions.find_urls, self._cluster.target)
        pages = [await asyncio.to_thread(demo_definitions.read_page, url) for url in urls]
        for url, page in zip(urls, pages, strict=True):
            self._say(f"GET {url}: {page}")
        if pages != [expected] * demo_definitions.INSTANCES:
            raise CommandError(f"the instances serve {pages}, but all should serve {expected!r}")

    async def _run_jobs(self) -> None:
        self._say_step("Run two jobs, of which the second depends on the first")
        self._write("jobs.json", demo_definitions.JOBS)
        await self._quorate("cron", "apply", "jobs.json")
        await self._quorate("cron", "run", "extract", "--wait")
        async with asyncio.timeout(COMMAND_S_MAX):
            while not await asyncio.to_thread(demo_definitions.has_reported, self._cluster.target):  # noqa: ASYNC110
                await asyncio.sleep(POLL_S)
        self._say("The job report ran after extract, and succeeded.")

    async def _start(self, workload: Workload) -> Workload:
        self._workloads.append(workload)
        await workload.start(self._cluster, self._console)
        return workload

    async def _quorate(self, *arguments: str) -> None:
        command = await self._start(Workload(arguments[0], arguments))
        await command.finish(COMMAND_S_MAX)

    def _write(self, name: str, definition: object) -> None:
        (self._cluster.directory / name).write_text(json.dumps(definition), encoding="utf-8")

    def _summarise(self, failover_s: float, tasks: int) -> None:
        self._console.rule("[bold]Summary[/]", align="left")
        verb = "was back" if len(self._cluster.masters) == 1 else "had a new leader"
        self._say(f"The cluster {verb} {failover_s:.2f} s after its leading master was killed.")
        self._say(f"All {tasks} tasks kept running with the same pids; every exit status is known.")
        self._say("A service was updated through a second failover, and two jobs ran in order.")
        self._say(
            f"The demo took {time.monotonic() - self._began_s:.0f} s. Next: {sys.argv[0]} dev"
        )

    async def _count_ticks(self, view: TaskView) -> int:
        return (await read_log(self._cluster.target, view, "ticks")).count(b"\n")

    async def _show(self, subject: str) -> None:
        kind, views = await fetch(subject, self._cluster.target)
        self._say(f"$ quorate {'ps' if subject == 'tasks' else subject}", "bold")
        self._show_views(kind, views)

    def _show_views(self, kind: type, views: Sequence[object]) -> None:
        if views:
            columns, now = COLUMNS[kind], now_ns()
            rows = [[column.cell(view, now) for column in columns] for view in views]
            table = format_table(columns, rows, self._console.width, STYLES)
            self._console.print(Text.from_ansi(table.rstrip()), soft_wrap=True)
        else:
            self._console.print("(none)", style="dim")

    def _say_step(self, text: str) -> None:
        self._step += 1
        self._console.print()
        self._console.rule(f"[bold]{self._step}. {escape(text)}[/]", align="left")

    def _say(self, text: str, style: str = "") -> None:
        self._console.print(text, style=style, markup=False, highlight=False)


def _identities(views: Sequence[TaskView]) -> list[tuple[str, int, int]]:
    return sorted((_key(view), view.status.launch, view.status.pid) for view in views)


def _key(view: TaskView) -> str:
    return f"{view.status.framework_id}/{view.status.task_id}"


def _start_ticks(pid: int) -> int | None:
    """Return a process's start time, which detects PID reuse, or None if it does not exist."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return None
    return int(stat.rpartition(")")[2].split()[19])
