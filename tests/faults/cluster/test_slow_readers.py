"""Operators who follow the log of a master and never read: each is dropped, none costs memory."""

import asyncio
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from protocol.codecs.operator import encode_operator_message
from protocol.credentials import load_credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import ReadEntries
from protocol.security.handshake import LinkIdentity
from protocol.transport.frames import Payload
from quorate.cli.dev.cluster import EmbeddedCluster
from schedulers.keeper import StateClient
from tests.faults.harness.cluster import play, staged, until
from tests.faults.harness.stray_processes import count_lines
from tests.faults.programs.batch_scheduler import introduce
from tests.unit.protocol.transport.loopback import RawLink

DEAF = 100
QUESTIONS = 40  # of each, for more than a link may have queued
GROWTH_KIB_MAX = 100 << 10  # what all of them may have queued is four times as much


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedCluster]:
    with staged(tmp_path_factory.mktemp("deaf"), masters=1, agents=0) as started:
        yield started


@pytest.mark.long
def test_hundred_followers_who_never_read_are_dropped(cluster: EmbeddedCluster) -> None:
    async def scene() -> None:
        async with StateClient(introduce(cluster, "writer"), "large") as keeper:
            for number in range(4):
                await keeper.store(f"k{number}", bytes(200 << 10))
        links = [await follow(cluster) for _ in range(DEAF)]
        before = peak_kib(cluster)
        question = Payload(encode_operator_message(ReadEntries(1, 1, 2**63)))
        for link in links:
            for _ in range(QUESTIONS):
                link.say(question)
        await until(
            lambda: count_lines(cluster.masters, "bytes are queued for the peer") == DEAF,
            "all dropped",
        )
        grown = peak_kib(cluster) - before
        print(f"{grown} KiB more at most")
        assert grown < GROWTH_KIB_MAX
        for link in links:
            link.writer.transport.abort()

    play(scene())


async def follow(cluster: EmbeddedCluster) -> RawLink:
    """Return an operator's link with little room for what it does not read."""
    host, _, port = cluster.addresses[0].rpartition(":")
    end = socket.socket()
    end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    end.setblocking(False)
    await asyncio.get_running_loop().sock_connect(end, (host, int(port)))
    link = RawLink(*await asyncio.open_connection(sock=end))
    await link.start_tls()
    credentials = load_credentials(cluster.target.credentials)
    await link.greet(LinkIdentity(LinkRole.OPERATOR, "deaf", "operator", credentials, ""))
    return link


def peak_kib(cluster: EmbeddedCluster) -> int:
    """Return the most memory that the master ever had."""
    status = Path(f"/proc/{cluster.masters[0].pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0])
