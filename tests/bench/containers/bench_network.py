"""The accuracy of a container's bandwidth limits, and the cost of a private network."""

import asyncio
import logging
import os
import socket
import time
from dataclasses import replace
from pathlib import Path

import structlog

from agent.containerizer.network.endpoints import PortMapping
from agent.containerizer.network.network import Network, NetworkConfig
from tests.bench.containers import streams
from tests.bench.containers.streams import count, send
from tests.bench.measure import percentile
from tests.bench.work_dirs import bench_directory
from tests.support.containers import Containers, python
from tests.support.netns import HERE, Outside, run_apart

MEGABIT = 1_000_000
ON_THE_WIRE = 1514 / 1448  # a full packet of TCP, by what it carries
PORT = 31000
JOINS = 50
SERVER = f"""{Path(streams.__file__).read_text()}
server = socket.create_server(("", 80))
print("ready", flush=True)
print(WORK(server.accept()[0]), flush=True)
"""


async def measure(containers: Containers, outside: Outside, bits: int, *, sends: bool) -> float:
    """Return the bits a second that a container limited to so many gets through."""
    network = Network(f"{containers.work_dir}/network", "bench")
    name = f"{bits}-{sends}"
    limits = (0, bits) if sends else (bits, 0)
    joined = await network.join(name, NetworkConfig(name, (PortMapping("tcp", PORT, 80),), *limits))
    command = python(SERVER.replace("WORK", "send" if sends else "count"))
    await containers.launch_spec(replace(containers.spec(name, *command), network=joined.namespace))
    os.close(joined.namespace)
    await containers.wait_for_output(name, "ready")

    def talk() -> float:
        link = socket.create_connection((HERE, PORT))
        if sends:
            return count(link)
        send(link)
        return 0.0

    counted = await asyncio.to_thread(outside.call, talk)
    await containers.end_of(name)
    await containers.containerizer.destroy(name)
    await network.leave(name)
    await network.stop()
    return counted or float(containers.output(name).split()[-1])


async def measure_joins(directory: str) -> list[float]:
    """Return how long it takes to join a network, and leave it again, each time."""
    network = Network(directory, "joins")
    taken_s = []
    for number in range(JOINS + 1):
        begin_s = time.perf_counter()
        joined = await network.join(
            str(number), NetworkConfig("box", (PortMapping("tcp", PORT, 80),))
        )
        taken_s.append(time.perf_counter() - begin_s)
        os.close(joined.namespace)
        await network.leave(str(number))
    await network.stop()
    return taken_s[1:]  # the first makes the bridge


def main() -> None:
    """Print what gets through of each limit, and how long joins take."""

    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.WARNING))
    with bench_directory() as work_dir:
        run_apart(lambda outside: asyncio.run(compare(str(work_dir), outside)))


async def compare(work_dir: str, outside: Outside) -> None:
    async with Containers(work_dir) as containers:
        print(f"{'limit':<12}{'way':<10}{'content':>12}{'on the wire':>14}{'off by':>9}")
        for megabits in (10, 100, 1000):
            for sends in (False, True):
                bits = megabits * MEGABIT
                counted = await measure(containers, outside, bits, sends=sends)
                wire = counted * ON_THE_WIRE
                way = "sent" if sends else "received"
                print(
                    f"{megabits:>4} Mbit/s {way:<10}{counted / MEGABIT:12.2f}"
                    f"{wire / MEGABIT:14.2f}{100 * (wire / bits - 1):8.1f}%"
                )
    taken_s = await measure_joins(f"{work_dir}/joins")
    at = [f"{1e3 * percentile(taken_s, share):.1f}" for share in (0.1, 0.5, 0.9)]
    print(f"joining a network: p10 {at[0]}, p50 {at[1]}, p90 {at[2]} ms")


if __name__ == "__main__":
    main()
