"""Ports that other programs hold are reported, and never published."""

import asyncio
import socket
from dataclasses import replace

import pytest

from agent.core.tasks import AcceptLaunch
from agent.tasks.busy_ports import BusyPorts, PortInUse
from protocol.messages.values import Container, Network, PublishedPort, TaskDescription
from protocol.resources import EMPTY, Resources
from tests.unit.agent.core.harness import CoreHarness, launch_of


def bind(kind: socket.SocketKind) -> tuple[socket.socket, Resources]:
    """Return a socket that holds a loopback port, and that port."""
    holder = socket.socket(socket.AF_INET, kind)
    holder.bind(("127.0.0.1", 0))
    if kind == socket.SOCK_STREAM:
        holder.listen()
    return holder, Resources(ranges={"ports": ((holder.getsockname()[1],) * 2,)})


def open_tracker(ports: Resources, core: CoreHarness) -> tuple[BusyPorts, list[Resources]]:
    tracker, reports = BusyPorts(), []
    tracker.on_change = reports.append
    asyncio.run(tracker.open(ports.ranges["ports"], core.state))
    return tracker, reports


def allocate(core: CoreHarness, ports: Resources) -> TaskDescription:
    launch = launch_of()
    description = replace(launch.description, resources=launch.description.resources + ports)
    core.give(AcceptLaunch(replace(launch, description=description)))
    return description


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
def test_port_is_busy_while_another_program_holds_it(kind: socket.SocketKind) -> None:
    core, (holder, ports) = CoreHarness(), bind(kind)
    with holder:
        tracker, reports = open_tracker(ports, core)
        description = allocate(core, ports)  # The offer was made before the report.
        asyncio.run(tracker.scan(core.state))
        assert reports == [ports]
        assert "another program on the host uses ports" in tracker.explain(description)
    asyncio.run(tracker.scan(core.state))
    assert reports == [ports, EMPTY]
    assert tracker.explain(description) == ""


def test_port_of_a_task_is_not_busy() -> None:
    core, (holder, ports) = CoreHarness(), bind(socket.SOCK_STREAM)
    with holder:
        allocate(core, ports)
        assert open_tracker(ports, core)[1] == []


def test_busy_port_is_not_published() -> None:
    def publishing(protocol: str) -> TaskDescription:
        network = Network(is_own=True, published=(PublishedPort(80, 0, protocol),))
        return TaskDescription(resources=ports, container=Container(network=network))

    holder, ports = bind(socket.SOCK_STREAM)
    with holder:
        tracker, _ = open_tracker(ports, CoreHarness())
        with pytest.raises(PortInUse, match="another program on the host uses it"):
            asyncio.run(tracker.check(publishing("tcp")))
        asyncio.run(tracker.check(publishing("udp")))
