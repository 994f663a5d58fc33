"""Shortest paths in a graph, computed in bulk-synchronous supersteps by a gang of peers.

    python shortest_paths.py roads.txt SOURCE --peers 3

Each line of the file is a directed edge: `FROM TO LENGTH`. Each peer holds a part of the vertices.
In a superstep, it reads its messages, updates its vertices and sends messages along their edges.
The peers exchange messages directly, so the scheduler only starts them and collects the results.
"""

import argparse
import asyncio
import json
import math
import secrets
import sys
import zlib
from collections import defaultdict
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import quorate
from quorate import Driver, Offer, TaskDescription, TaskState, TaskStatus

Graph = dict[str, list[tuple[str, float]]]  # The targets and lengths of each vertex's edges.
Distances = dict[str, float]
NEED = quorate.parse_resources("cpus:0.5;mem:64MiB")


def owner(vertex: str, peers: int) -> int:
    return zlib.crc32(vertex.encode()) % peers


class Peer(quorate.Executor):
    """Runs on an agent. Its only task has the peer's edges and the addresses of all peers."""

    def __init__(self) -> None:
        self.token = b""
        self.writers: list[asyncio.StreamWriter] = []  # By rank. They close with the process.
        self.inboxes: dict[int, asyncio.Queue[Any]] = defaultdict(asyncio.Queue)  # By superstep.

    async def run(self, task: TaskDescription) -> quorate.TaskResult:
        job = json.loads(task.execution.data)
        self.token = f"{job['token']}\n".encode()
        await asyncio.start_server(self.receive, *job["peers"][job["rank"]], limit=1 << 24)
        for host, port in job["peers"]:
            self.writers.append(await connect(host, port))
            self.writers[-1].write(self.token)
        distances: Distances = {}
        messages, step, is_active = job["start"], 0, True
        while is_active:  # The job ends after a superstep in which no peer sent a message.
            step += 1
            outbox: Distances = {}
            for vertex, distance in messages:
                if distance < distances.get(vertex, math.inf):
                    distances[vertex] = distance
                    for target, length in job["edges"].get(vertex, ()):
                        outbox[target] = min(distance + length, outbox.get(target, math.inf))
            messages, is_active = await self.synchronize(step, outbox)
        return quorate.TaskResult(f"{step} supersteps", json.dumps(distances).encode())

    async def synchronize(self, step: int, outbox: Distances) -> tuple[list[Any], bool]:
        """Send one batch to every peer, and wait for one from every peer. This is the barrier."""
        for rank, writer in enumerate(self.writers):
            batch = [each for each in outbox.items() if owner(each[0], len(self.writers)) == rank]
            writer.write(json.dumps([step, batch, bool(outbox)]).encode() + b"\n")
        batches = [await self.inboxes[step].get() for _ in self.writers]
        del self.inboxes[step]
        return [each for batch, _ in batches for each in batch], any(sent for _, sent in batches)

    async def receive(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(asyncio.CancelledError):  # A shutdown cancels this reader.
            # Other tasks can reach the port, but they lack the job's token.
            if secrets.compare_digest(await reader.readline(), self.token):
                async for line in reader:
                    step, *batch = json.loads(line)
                    self.inboxes[step].put_nowait(batch)


async def connect(host: str, port: int) -> asyncio.StreamWriter:
    for _ in range(1200):  # A gang is launched atomically, but its processes start one by one.
        with suppress(ConnectionRefusedError):
            return (await asyncio.open_connection(host, port))[1]
        await asyncio.sleep(0.1)
    raise ConnectionError(f"the peer at {host}:{port} does not accept connections")


class Job(quorate.Scheduler):
    """Launches all peers at once, and fails if any of them fails."""

    def __init__(self, graph: Graph, source: str, peers: int) -> None:
        self.graph, self.source, self.token = graph, source, secrets.token_hex(16)
        self.demands = [quorate.Demand(str(rank), NEED, ports=1) for rank in range(peers)]
        self.is_launched = False
        self.results: dict[str, Distances] = {}

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        driver.request_gang(() if self.is_launched else quorate.want_all(self.demands))

    def offered(self, driver: Driver, offers: Sequence[Offer]) -> None:
        if self.is_launched or not (placements := quorate.match_gang(offers, self.demands)):
            return
        hosts = {offer.agent_id: offer.address.rpartition(":")[0].strip("[]") for offer in offers}
        slots = [(agent, each.resources) for agent, its in placements.items() for each in its]
        peers = [(hosts[agent], quorate.list_ports(resources)[0]) for agent, resources in slots]
        launches: dict[str, list[TaskDescription]] = defaultdict(list)
        for rank, (agent, resources) in enumerate(slots):
            executor = TaskDescription(
                f"peer-{rank}",
                # The command carries this file's text, so the agents need no copy of it.
                command=("$QUORATE_PYTHON", "-c", Path(__file__).read_text(), "executor"),
                resources=resources,
                container=quorate.Container(has_runtime=True),
                execution=quorate.Execution(is_executor=True),
            )
            work = quorate.Execution(executor=executor.task_id, data=self.partition(rank, peers))
            launches[agent] += [executor, TaskDescription(f"part-{rank}", execution=work)]
        driver.accept_gang(offers, launches)
        self.is_launched = True

    def partition(self, rank: int, peers: list[tuple[str, int]]) -> bytes:
        edges = {key: its for key, its in self.graph.items() if owner(key, len(peers)) == rank}
        start = [(self.source, 0)] if self.source in edges else []
        job = {"rank": rank, "peers": peers, "token": self.token, "edges": edges, "start": start}
        return json.dumps(job).encode()

    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        if quorate.is_transient(reason):
            self.is_launched = False
            self.subscribed(driver, ())
        else:
            driver.stop(error=quorate.Denied(reason, text))

    def updated(self, driver: Driver, status: TaskStatus) -> None:
        if status.state == TaskState.FINISHED and status.data:
            self.results[status.task_id] = json.loads(status.data)
            if len(self.results) == len(self.demands):
                print(status.message, file=sys.stderr)
                driver.stop()
        elif quorate.is_ended(status.state) or status.state == TaskState.UNREACHABLE:
            cause = f"{status.task_id} is {status.state.name}: {status.message}"
            driver.stop(error=quorate.QuorateError(cause))  # Only the first `stop` has an effect.


def read_graph(path: str) -> Graph:
    graph: Graph = defaultdict(list)
    for number, line in enumerate(Path(path).read_text().splitlines(), 1):
        if not (words := line.partition("#")[0].split()):
            continue
        with suppress(ValueError):
            if len(words) == 3 and 0 <= float(words[2]) < math.inf:
                graph[words[0]].append((words[1], float(words[2])))
                graph.setdefault(words[1], [])
                continue
        raise ValueError(f"{path}:{number}: expected FROM TO LENGTH, with a LENGTH of at least 0")
    return graph


def main() -> None:
    parser = argparse.ArgumentParser(description="Print the distance of each reachable vertex.")
    parser.add_argument("file")
    parser.add_argument("source")
    parser.add_argument("--peers", type=int, default=3, choices=range(1, 65), metavar="1..64")
    options = parser.parse_args()
    try:
        job = Job(read_graph(options.file), options.source, options.peers)
        if job.source not in job.graph:
            parser.error(f"{options.file} has no vertex {job.source}")
        asyncio.run(Driver(quorate.Framework.from_environment("shortest-paths"), job).run())
    except (OSError, ValueError, quorate.QuorateError) as error:
        sys.exit(f"shortest_paths: {error}")
    except KeyboardInterrupt:  # The masters kill the tasks of a scheduler that disconnects.
        sys.exit(130)
    for vertex, distance in sorted(each for part in job.results.values() for each in part.items()):
        print(vertex, f"{distance:.15g}")


if __name__ == "__main__":
    if sys.argv[1:] == ["executor"]:
        quorate.serve(Peer())
    else:
        main()
