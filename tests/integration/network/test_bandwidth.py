"""What containers send and receive is held to their limits."""

import os
import socket
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from agent.containerizer.network.bridge_veth import BURST_BYTES_MIN
from agent.containerizer.network.endpoints import PortMapping
from agent.containerizer.network.network import Network, NetworkConfig
from tests.support.containers import Containers, needs_root, python, run_containers
from tests.support.netns import ANSWER_S_MAX, HERE, Outside, run_apart

PORT = 31000
BITS_MAX, CONTENT_BYTES = 16_000_000, 2_000_000  # a second's worth
ON_THE_WIRE = 1514 / 1448  # a full packet of TCP, by what it carries
SERVER = f"""
import socket
server = socket.create_server(("", 80))
print("ready", flush=True)
link = server.accept()[0]
left = {CONTENT_BYTES}
while left: left -= len(link.recv(65536))
link.sendall(b"x")
link.recv(1)
link.sendall(bytes({CONTENT_BYTES}))
"""


def talk() -> tuple[float, float]:
    """Return how long it takes to give the server its content, and to be given as much."""
    with socket.create_connection((HERE, PORT), ANSWER_S_MAX) as link:
        return timed(lambda: give(link)), timed(lambda: take(link))


def give(link: socket.socket) -> None:
    link.sendall(bytes(CONTENT_BYTES))
    assert link.recv(1) == b"x"


def take(link: socket.socket) -> None:
    link.sendall(b"x")
    left_bytes = CONTENT_BYTES
    while left_bytes:
        left_bytes -= len(link.recv(65536))


def timed(work: Callable[[], None]) -> float:
    begin_s = time.monotonic()
    work()
    return time.monotonic() - begin_s


@needs_root
def test_limits_are_kept_within_five_percent(tmp_path: Path) -> None:
    """From above: a busy machine only makes it slower."""

    def body(outside: Outside) -> None:
        async def scene(containers: Containers) -> None:
            network = Network(f"{tmp_path}/network", "0123456789ab")
            published = (PortMapping("tcp", PORT, 80),)
            joined = await network.join("c", NetworkConfig("box", published, BITS_MAX, BITS_MAX))
            spec = replace(containers.spec("c", *python(SERVER)), network=joined.namespace)
            await containers.launch_spec(spec)
            os.close(joined.namespace)
            await containers.wait_for_output("c", "ready")
            for taken_s in outside.call(talk):
                sent_bits = 8 * (CONTENT_BYTES * ON_THE_WIRE - BURST_BYTES_MIN)
                assert sent_bits <= 1.05 * BITS_MAX * taken_s
            usage = (await containers.end_of("c")).usage
            assert min(usage.received_bytes, usage.sent_bytes) >= CONTENT_BYTES
            await network.leave("c")
            await network.stop()

        run_containers(tmp_path, "native", scene)

    run_apart(body)
