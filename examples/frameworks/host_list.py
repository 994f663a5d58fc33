"""A launcher for programs that take a list of hosts.

    python host_list.py -nl 2 -- sh -c 'echo rank {rank} of {hosts}'

The launcher waits until that many agents have room, and starts one copy of the program on each. It
replaces these placeholders in the arguments, and also sets them as variables, such as `$HOSTS`:

    {rank}       the number of this copy, from 0
    {hosts}      the hosts of all copies in the order of their ranks, separated by commas
    {port}       the port on which this copy may listen
    {addresses}  `host:port` of all copies, separated by commas

It copies the program's output, and exits with the status of the first copy that fails.
"""

import argparse
import asyncio
import sys
from collections.abc import Sequence
from functools import partial
from typing import BinaryIO

import quorate
from quorate import Driver, Offer, Resources, TaskDescription, TaskState, TaskStatus


def write(stream: BinaryIO, content: bytes) -> None:
    stream.write(content)
    stream.flush()


class Launcher(quorate.Scheduler):
    """Runs one task on each of several agents, and kills all of them if one fails."""

    def __init__(self, demands: list[quorate.Demand], command: list[str]) -> None:
        self.demands, self.command = demands, command
        self.framework = quorate.Framework.from_environment("host-list")
        self.output = quorate.TaskOutput(self.framework)
        self.readers: dict[str, list[asyncio.Task[str]]] = {}  # Each task has two output files.
        self.running: set[str] = set()
        self.is_launched = False
        self.exit_code = 0

    async def run(self, wait_s: float) -> int:
        driver = Driver(self.framework, self)
        asyncio.get_running_loop().call_later(wait_s, self.give_up, driver, wait_s)
        try:
            await driver.run()
        finally:
            await self.output.close()
        return self.exit_code

    def give_up(self, driver: Driver, wait_s: float) -> None:
        if not self.is_launched:
            cause = f"fewer than {len(self.demands)} agents had room"
            if not driver.is_subscribed:
                cause = f"no leader was found at {self.framework.masters}"
            self.fail(1, f"{cause} within {wait_s:g} s")
            driver.stop()

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        # The masters offer all agents at once or none, so two launchers cannot deadlock.
        wants = () if self.is_launched else quorate.want_all(self.demands)
        driver.request_gang(wants, per_agent=1)

    def offered(self, driver: Driver, offers: Sequence[Offer]) -> None:
        if self.is_launched or not (placements := quorate.match_gang(offers, self.demands)):
            return
        shares = [placements[offer.agent_id][0].resources for offer in offers]
        hosts = [offer.address.rpartition(":")[0] for offer in offers]
        ports = [quorate.list_ports(share)[0] for share in shares]
        addresses = ",".join(f"{host}:{port}" for host, port in zip(hosts, ports, strict=True))
        launches = {}
        for rank, offer in enumerate(offers):
            values = {"rank": str(rank), "hosts": ",".join(hosts)}
            values |= {"port": str(ports[rank]), "addresses": addresses}
            launches[offer.agent_id] = [self.describe(shares[rank], values)]
        driver.accept_gang(offers, launches)
        self.running = {task.task_id for [task] in launches.values()}
        self.is_launched = True

    def describe(self, resources: Resources, values: dict[str, str]) -> TaskDescription:
        command = self.command
        for name, value in values.items():
            command = [word.replace(f"{{{name}}}", value) for word in command]
        return TaskDescription(
            f"rank-{values['rank']}",
            command=tuple(command),
            resources=resources,
            environment=tuple(quorate.Variable(name.upper(), values[name]) for name in values),
            container=quorate.Container(has_runtime=True),  # This provides $QUORATE_PYTHON.
        )

    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        if self.exit_code:
            return  # A task has ended before its kill arrived.
        if quorate.is_transient(reason):
            self.is_launched = False
            self.subscribed(driver, ())
        else:
            driver.stop(error=quorate.Denied(reason, text))

    async def updated(self, driver: Driver, status: TaskStatus) -> None:
        task = status.task_id
        if status.state == TaskState.UNREACHABLE:
            driver.stop(error=quorate.QuorateError(f"the agent of {task} is unreachable"))
        self.output.updated(status)
        has_ended = quorate.is_ended(status.state)
        if task not in self.readers and (has_ended or status.state == TaskState.RUNNING):
            prefix = f"[{task.removeprefix('rank-')}] ".encode()
            self.readers[task] = [
                self.output.follow(status, partial(write, stream.buffer), file, prefix)
                for file, stream in (("stdout", sys.stdout), ("stderr", sys.stderr))
            ]
        if not has_ended or task not in self.running:
            return
        self.running.remove(task)
        if status.state != TaskState.FINISHED and not self.exit_code:
            code = 128 + status.signal if status.signal else status.exit_code or 1
            self.fail(code, f"{task} is {status.state.name}: {status.message}")
            for other in self.running:
                driver.kill([other])
        if not self.running:  # Read the rest of the output while the framework still exists.
            await asyncio.gather(*(each for pair in self.readers.values() for each in pair))
            driver.stop()

    def fail(self, exit_code: int, cause: str) -> None:
        print(f"host_list: {cause}", file=sys.stderr)
        self.exit_code = exit_code


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("-nl", "--hosts", type=int, default=2, help="the number of agents")
    parser.add_argument("--resources", default="cpus:0.5;mem:128MiB", help="the size of a copy")
    parser.add_argument("--wait", type=float, default=300, help="the seconds to wait for agents")
    parser.add_argument("command", nargs="+")
    options = parser.parse_args()
    if not 1 <= options.hosts <= 500:
        parser.error("use 1 to 500 hosts")
    try:
        need = quorate.parse_resources(options.resources)
        demands = [quorate.Demand(str(rank), need, ports=1) for rank in range(options.hosts)]
        return asyncio.run(Launcher(demands, options.command).run(options.wait))
    except (ValueError, quorate.QuorateError) as error:
        sys.exit(f"host_list: {error}")
    except KeyboardInterrupt:  # The masters kill the tasks of a scheduler that disconnects.
        return 130


if __name__ == "__main__":
    sys.exit(main())
