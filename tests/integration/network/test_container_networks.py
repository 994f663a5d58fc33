"""Networks of containers, with real namespaces, devices and rules, apart from the machine's."""

import asyncio
import os
import signal
import socket
import sys
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from types import FrameType

from pyroute2 import IPRoute
from pyroute2.netlink.nfnetlink.nftsocket import NFT_MSG_GETSETELEM, nft_set_elem_list_msg
from pyroute2.nftables.main import NFTables

from agent.containerizer.network.bridge_veth import write_setting
from agent.containerizer.network.endpoints import PortMapping
from agent.containerizer.network.network import Network, NetworkConfig
from agent.containerizer.runtime_dir import read_pid
from tests.support.containers import Containers, needs_root, python, run_containers
from tests.support.netns import CLOSED_S_MAX, HERE, OUTSIDE, Outside, fetch, in_thread, run_apart

TREE = "0123456789ab"
PORT = 31000
QUESTIONS_MAX = 100  # until an answer comes
# Says to each client whom it sees, and on which address it was reached.
SERVER = """
import socket, sys
server = socket.create_server(("", int(sys.argv[1])))
print("ready", flush=True)
while True:
    link, client = server.accept()
    link.sendall(f"{client[0]} {link.getsockname()[0]}".encode())
    link.close()
"""
ECHO = """
import socket, sys
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("", 53))
print("ready", flush=True)
while True: server.sendto(sys.argv[1].encode(), server.recvfrom(99)[1])
"""
CLIENT = """
import socket, sys
try:
    print(socket.create_connection((sys.argv[1], int(sys.argv[2])), 20).recv(99).decode())
except OSError as error:
    print(type(error).__name__)
"""


def publish(*ports: int) -> NetworkConfig:
    """Return the wish for some ports of the machine, all of them 80 and on inside."""
    published = (PortMapping("tcp", port, 80 + place) for place, port in enumerate(ports))
    return NetworkConfig("box", tuple(published))


async def launch(
    containers: Containers, network: Network, name: str, wish: NetworkConfig, *argv: str
) -> str:
    """Run a command in a network of its own; return its address."""
    joined = await network.join(name, wish)
    spec = replace(containers.spec(name, *argv), network=joined.namespace, files=joined.files)
    try:
        await containers.launch_spec(spec)
    finally:
        os.close(joined.namespace)
    return joined.address


async def ask(containers: Containers, network: Network, name: str, host: str, port: int) -> str:
    """Return what a container of its own network is told by a server."""
    await launch(containers, network, name, publish(), *python(CLIENT), host, str(port))
    await containers.end_of(name)
    return containers.output(name).strip()


@needs_root
def test_published_port_is_reached_from_everywhere(tmp_path: Path) -> None:
    def body(outside: Outside) -> None:
        async def talk(containers: Containers) -> None:
            network = Network(f"{tmp_path}/network", TREE)
            command = (*python(SERVER), "80")
            address = await launch(containers, network, "web", publish(PORT), *command)
            await containers.wait_for_output("web", "ready")
            gateway = address.rpartition(".")[0] + ".1"
            assert outside.call(lambda: fetch(HERE, PORT)) == f"{OUTSIDE} {address}"
            for host, seen in ((HERE, HERE), ("127.0.0.1", gateway), (gateway, gateway)):
                assert fetch(host, PORT) == f"{seen} {address}"
            assert await ask(containers, network, "other", HERE, PORT) == f"{gateway} {address}"
            usage = containers.containerizer.usage("web")
            assert usage is not None
            assert usage.sent_packets >= 5  # of five answers
            assert usage.received_bytes > usage.received_packets >= 5
            for name in ("web", "other"):
                await network.leave(name)
            assert fetch(HERE, PORT) == "ConnectionRefusedError"
            await network.stop()

        run_containers(tmp_path, "native", talk)

    run_apart(body)


@needs_root
def test_container_reaches_out_and_only_published_ports_are_reached(tmp_path: Path) -> None:
    def body(outside: Outside) -> None:
        async def talk(containers: Containers) -> None:
            network = Network(f"{tmp_path}/network", TREE)
            command = (*python(SERVER), "80")
            address = await launch(containers, network, "web", publish(), *command)
            await containers.wait_for_output("web", "ready")
            outside.add_route(f"{address}/32", HERE)
            assert outside.call(lambda: fetch(address, 80, CLOSED_S_MAX)) == "TimeoutError"
            with outside.serving() as port:  # it sees the machine, not the container
                told = await ask(containers, network, "client", OUTSIDE, port)
            assert told == f"{HERE} {OUTSIDE}"
            for name in ("web", "client"):
                await network.leave(name)
            await network.stop()

        run_containers(tmp_path, "native", talk)

    run_apart(body)


@needs_root
def test_agents_of_one_machine_do_not_meet(tmp_path: Path) -> None:
    def body(outside: Outside) -> None:
        async def talk(containers: Containers) -> None:
            first, second = (Network(f"{tmp_path}/{tree}", tree) for tree in ("aaaaaaa", "bbbbbbb"))
            command = (*python(SERVER), "80")
            addresses = [
                await launch(containers, first, "a", publish(PORT), *command),
                await launch(containers, second, "b", publish(PORT + 1), *command),
            ]
            for name in ("a", "b"):
                await containers.wait_for_output(name, "ready")
            assert addresses == ["10.213.0.2", "10.213.4.2"]
            for place, address in enumerate(addresses):
                told = outside.call(partial(fetch, HERE, PORT + place))
                assert told == f"{OUTSIDE} {address}"
            await first.leave("a")
            await first.stop()
            assert outside.call(lambda: fetch(HERE, PORT + 1)) == f"{OUTSIDE} {addresses[1]}"
            await second.leave("b")
            await second.stop()

        run_containers(tmp_path, "native", talk)
        assert look() == Picture()

    run_apart(body)


@needs_root
def test_rules_that_a_firewall_cleared_away_are_back(tmp_path: Path) -> None:
    def body(outside: Outside) -> None:
        async def talk(containers: Containers) -> None:
            network = Network(f"{tmp_path}/network", TREE)
            command = (*python(SERVER), "80")
            address = await launch(containers, network, "web", publish(PORT), *command)
            await containers.wait_for_output("web", "ready")
            before = in_thread(look)
            in_thread(clear_rules)
            assert outside.call(lambda: fetch(HERE, PORT, CLOSED_S_MAX)) != f"{OUTSIDE} {address}"
            await network._run(network._repair)
            assert in_thread(look) == before
            assert outside.call(lambda: fetch(HERE, PORT)) == f"{OUTSIDE} {address}"
            await network.leave("web")
            await network.stop()

        run_containers(tmp_path, "native", talk)
        assert look() == Picture()

    run_apart(body)


def clear_rules() -> None:
    """Do as `nft flush ruleset` and `sysctl --system` do."""
    rules = NFTables()
    for table in rules.get_tables():
        rules.table("del", name=table.get("name"))
    rules.close()
    write_setting("ip_forward", "0")


@needs_root
def test_who_keeps_sending_reaches_each_new_owner_of_a_port(tmp_path: Path) -> None:
    """UDP knows no end of a connection: what the kernel once decided of it must be forgotten."""

    def body(outside: Outside) -> None:
        async def talk(containers: Containers) -> None:
            network = Network(f"{tmp_path}/network", TREE)
            with outside.call(lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) as client:
                client.settimeout(0.1)
                client.connect((HERE, PORT))
                assert echo(client) == ""
                for name in ("first", "second"):
                    wish = NetworkConfig(name, (PortMapping("udp", PORT, 53),))
                    await launch(containers, network, name, wish, *python(ECHO), name)
                    await containers.wait_for_output(name, "ready")
                    answers = (echo(client) for _ in range(QUESTIONS_MAX))
                    assert next(filter(None, answers), None) == name
                    await containers.containerizer.signal(name, signal.SIGKILL)
                    await containers.end_of(name)
                    await network.leave(name)
            await network.stop()

        run_containers(tmp_path, "native", talk)

    run_apart(body)


def echo(client: socket.socket) -> str:
    """Return what is answered to a datagram, if anything."""
    try:
        client.send(b"who?")
        return client.recv(99).decode()
    except OSError:
        return ""


@needs_root
def test_containers_that_share_a_network_meet_on_its_loopback(tmp_path: Path) -> None:
    """Also when the agent has begun anew in between, and until the last has left."""

    def body(outside: Outside) -> None:
        async def talk(containers: Containers) -> None:
            network = Network(f"{tmp_path}/network", TREE)
            wish = replace(publish(PORT), shared="both")
            command = (*python(SERVER), "80")
            address = await launch(containers, network, "web", wish, *command)
            await containers.wait_for_output("web", "ready")
            await network._run(network._close)
            again = Network(f"{tmp_path}/network", TREE)
            record = read_pid(f"{tmp_path}/containers/web")
            assert record is not None
            await again.recover({"web": record.pid})
            wish = replace(
                publish(PORT + 1), shared="both"
            )  # which is passed on to its port 80 too
            command = (*python(CLIENT), "127.0.0.1", "80")
            assert await launch(containers, again, "client", wish, *command) == address
            await containers.end_of("client")
            assert containers.output("client").strip() == "127.0.0.1 127.0.0.1"
            assert outside.call(lambda: fetch(HERE, PORT + 1)) == f"{OUTSIDE} {address}"
            await again.leave("client")
            assert outside.call(lambda: fetch(HERE, PORT)) == f"{OUTSIDE} {address}"
            await again.leave("web")
            await again.stop()

        run_containers(tmp_path, "native", talk)
        assert look() == Picture()

    run_apart(body)


@dataclass(frozen=True)
class Picture:
    """What the kernel has of all agents' networks."""

    devices: tuple[str, ...] = ()
    tables: tuple[str, ...] = ()
    ports: int = 0
    is_forwarding: bool = False


def look() -> Picture:
    """Return the picture that the calling thread's namespace gives."""
    with IPRoute() as route:
        devices = tuple(sorted(str(link.get("ifname")) for link in route.get_links()))
    filter = NFTables()
    tables = tuple(sorted(str(table.get("name")) for table in filter.get_tables()))
    ports = 0
    for table in tables:
        question = nft_set_elem_list_msg()
        question["attrs"] = [
            ("NFTA_SET_ELEM_LIST_TABLE", table),
            ("NFTA_SET_ELEM_LIST_SET", "ports"),
        ]
        if table != "quorate-forward":
            answers = filter.request_get(question, NFT_MSG_GETSETELEM)
            ports += sum(len(each.get("elements") or ()) for each in answers)
    filter.close()
    is_forwarding = Path("/proc/sys/net/ipv4/ip_forward").read_text() == "1\n"
    return Picture(
        tuple(name for name in devices if name not in ("lo", "eth0")), tables, ports, is_forwarding
    )


@needs_root
def test_agent_killed_at_any_step_finds_the_same_network_again(tmp_path: Path) -> None:
    """Also what it had not finished: it is made once more, or is gone, and nothing else is left."""

    def body(outside: Outside) -> None:
        kept = Picture(
            (f"qrt{TREE[:7]}", f"qrt{TREE[:7]}-2"),
            ("quorate-0123456789ab", "quorate-forward"),
            2,
            is_forwarding=True,
        )
        step, was_killed = 5, True
        while was_killed:
            was_killed = join_until(f"{tmp_path}/network", step)
            asyncio.run(see_again(f"{tmp_path}/network", kept))
            asyncio.run(clear(f"{tmp_path}/network"))
            assert look() == Picture(), step
            step += 31
        assert step > 100

    run_apart(body)


async def see_again(directory: str, kept: Picture) -> None:
    """Let the next agent go on with the join, and vanish without a word as well."""
    network = Network(directory, TREE)
    await network.recover({"c": 0})
    joined = await network.join("c", publish(PORT, PORT + 1))
    assert in_thread(look) == kept
    os.close(joined.namespace)
    assert network._kernel is not None
    await network._run(network._kernel.close)


async def clear(directory: str) -> None:
    """Let an agent start that knows of no containers, and stop."""
    network = Network(directory, TREE)
    await network.recover({})
    await network.stop()


def join_until(directory: str, step: int) -> bool:
    """Join a network in a process that is killed at its so-many-th call; False: it got through."""
    pid = os.fork()
    if pid == 0:
        calls = 0

        def count(frame: FrameType, event: str, argument: object) -> None:
            nonlocal calls
            calls += event == "call" and "containerizer/network" in frame.f_code.co_filename
            if calls == step:
                os.kill(os.getpid(), signal.SIGKILL)

        try:
            sys.setprofile(count)
            Network(directory, TREE)._join("c", publish(PORT, PORT + 1))
        finally:
            os._exit(0)
    return os.WIFSIGNALED(os.waitpid(pid, 0)[1])
