"""`quorate dev`: run a local development cluster in the foreground."""

import asyncio
import os
import signal
import sys
import tempfile
from pathlib import Path

import uvloop

from protocol.support.library_logging import silence_logging
from protocol.support.stdout import print_line
from protocol.support.stop_signals import discard_closed_output
from protocol.support.text import count_of
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.target import CommandError, read_dev_file, remove_dev_file, write_dev_file

PORT_FIRST = 7000


def run_dev(masters: int, agents: int, directory: str) -> None:
    """Run a cluster until SIGINT, SIGTERM or SIGHUP, then stop it and all its tasks.

    Raises: CommandError.
    """
    running = read_dev_file()
    if running is not None:
        raise CommandError(f"a dev cluster is already running at {','.join(running.masters)}")
    path = Path(directory or tempfile.mkdtemp(prefix="quorate-dev-")).absolute()
    silence_logging()
    cluster = EmbeddedCluster(
        masters, agents, path, PORT_FIRST, is_secure=True, has_console=True, has_metrics=True
    )
    uvloop.run(_run(cluster))


async def _run(cluster: EmbeddedCluster) -> None:
    loop = asyncio.get_running_loop()
    stopped = asyncio.Event()

    def stop(number: signal.Signals) -> None:
        discard_closed_output()
        print_line(f"received {number.name}")
        stopped.set()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # See nohup(1).
            loop.add_signal_handler(number, stop, number)
    starting = loop.create_task(_start(cluster))
    stopping = loop.create_task(stopped.wait())
    try:
        _say(f"starting {_counted(cluster)}\n")
        await asyncio.wait({starting, stopping}, return_when=asyncio.FIRST_COMPLETED)
        if starting.done():
            starting.result()
            write_dev_file(cluster.target, os.getpid())
            _print_usage(cluster)
            await _watch(cluster, stopped)
    finally:
        starting.cancel()
        stopping.cancel()
        remove_dev_file(os.getpid())
        print_line("stopping tasks, agents and masters")
        await cluster.stop()
        print_line(f"files and logs are left in {cluster.directory}")


async def _start(cluster: EmbeddedCluster) -> None:
    await cluster.start()
    await cluster.start_schedulers()


async def _watch(cluster: EmbeddedCluster, stopped: asyncio.Event) -> None:
    """Report each daemon that exits. Only schedulers are restarted, so users can test failures."""
    running = [child for child in cluster.children if child.is_running]
    while not stopped.is_set():
        for child in [child for child in running if not child.is_running]:
            running.remove(child)
            _say(f"{child.name} (pid {child.pid}) exited; see {child.log}\n")
        try:
            async with asyncio.timeout(0.5):
                await stopped.wait()
        except TimeoutError:
            continue


def _print_usage(cluster: EmbeddedCluster) -> None:
    target = cluster.target
    pids = "  ".join(f"{child.name} {child.pid}" for child in cluster.children)
    api = {name: each.http for name, each in cluster.scheduler_addresses.items()}
    others = "  ".join(f"{name} {api[name]}" for name in api if name not in ("services", "cron"))
    _say(
        f"""running; files and logs in {cluster.directory}
pids: {pids}
console:                 http://{cluster.console}/
masters (Mesos API):     http://{cluster.console}/state
agents (Mesos API):      {"  ".join(f"http://{each}/state" for each in cluster.agent_gateways)}
services (Marathon API): http://{api["services"]}/v2/apps
cron (Chronos API):      http://{api["cron"]}/v1/scheduler/jobs
other schedulers:        {others}
metrics of the masters:  {",".join(cluster.master_metrics)}

In your other terminals, `quorate` finds this cluster automatically:
  quorate run -- echo hello
  quorate task list -a
  quorate service apply FILE
  quorate cron apply FILE
  quorate batch submit --wait -- echo hello
For other programs:
  export QUORATE_MASTERS={",".join(target.masters)}
  export QUORATE_CREDENTIALS={target.credentials}
The cluster requires TLS and enforces access rules. Its administrator is operator;
the console and HTTP clients log in with the secret in that file.

Press ctrl-C to stop the cluster.
"""
    )


def _counted(cluster: EmbeddedCluster) -> str:
    parts = []
    for count, noun in ((len(cluster.masters), "master"), (len(cluster.agents), "agent")):
        parts.append(count_of(count, noun))
    return " and ".join(parts)


def _say(text: str) -> None:
    sys.stdout.write(text)
    sys.stdout.flush()
