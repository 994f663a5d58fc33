"""Find the agent's ports that other programs hold, so that the master withholds them."""

import asyncio
import contextlib
from collections.abc import Callable, Iterable
from itertools import islice

import structlog

from agent.core.state import State
from protocol.errors import QuorateError
from protocol.messages.values import TaskDescription
from protocol.model.port_mappings import resolve_published
from protocol.model.ranges import Ranges, intersect_ranges, merge_ranges, remove_ranges
from protocol.resources import EMPTY, Resources, format_resources

SCAN_INTERVAL_S = 5.0
SPANS_MAX = 100  # Each span splits a range in the offers. Further ones are not reported.
TCP_LISTEN = "0A"

log = structlog.get_logger()


class PortInUse(QuorateError):
    """A program outside the agent's tasks holds a port that a task wants to publish."""


class BusyPorts:
    """Tracks the busy ports, and calls `on_change` with them. It does nothing before `open`."""

    def __init__(self) -> None:
        self.on_change: Callable[[Resources], None] = lambda ports: None
        self._offered: Ranges = ()
        self._busy: Ranges = ()

    async def open(self, offered: Ranges, state: State) -> None:
        """Scan the agent's `offered` ports for the first time."""
        self._offered = offered
        await self.scan(state)

    async def watch(self, find_state: Callable[[], State]) -> None:
        """Scan periodically, until cancelled."""
        while self._offered:
            await asyncio.sleep(SCAN_INTERVAL_S)
            await self.scan(find_state())

    async def scan(self, state: State) -> None:
        """Update the busy ports. An allocated port counts only if it was busy before the launch."""
        if not self._offered:
            return
        before = _list_allocated(state)  # A task can start or end during the scan.
        bound = await asyncio.get_running_loop().run_in_executor(None, find_bound_ports)
        allocated = merge_ranges((*before, *_list_allocated(state)))
        found = intersect_ranges(_spans_of(port for _, port in bound), self._offered)
        by_tasks = _without(intersect_ranges(found, allocated), self._busy)
        self._update(remove_ranges(found, by_tasks))

    async def check(self, description: TaskDescription) -> None:
        """Record which ports of a task that is about to start are busy.

        In the host network the task still starts, because its bind fails without harm.

        Raises: PortInUse if publishing a port would take over another program's traffic.
        """
        ports = intersect_ranges(description.resources.ranges.get("ports", ()), self._offered)
        if not ports:
            return
        bound = await asyncio.get_running_loop().run_in_executor(None, find_bound_ports)
        found = intersect_ranges(_spans_of(port for _, port in bound), ports)
        self._update(merge_ranges((*_without(self._busy, ports), *found)))
        network = description.container.network
        for port in resolve_published(network, description.resources) if network.is_own else ():
            if (port.protocol, port.host_port) in bound:
                raise PortInUse(
                    f"cannot publish port {port.host_port}/{port.protocol}: another program on "
                    "the host uses it; run the task again to get a free port, or stop that program"
                )

    def explain(self, description: TaskDescription) -> str:
        """Return a message if a task's ports were busy, and otherwise ""."""
        busy = intersect_ranges(description.resources.ranges.get("ports", ()), self._busy)
        if not busy or description.container.network.is_own:
            return ""
        held = format_resources(Resources(ranges={"ports": busy}))
        return f"another program on the host uses {held}; run the task again to get free ports"

    def _update(self, busy: Ranges) -> None:
        if busy != self._busy:
            self._busy = busy
            ports = Resources(ranges={"ports": busy[:SPANS_MAX]}) if busy else EMPTY
            log.info("ports in use by other programs changed", withheld=format_resources(ports))
            self.on_change(ports)


def find_bound_ports() -> set[tuple[str, int]]:
    """Return the protocol and port of every listening TCP socket and every bound UDP socket."""
    bound = set()
    for table in ("tcp", "tcp6", "udp", "udp6"):
        # A kernel without IPv6 lacks two of the tables.
        with contextlib.suppress(OSError), open(f"/proc/net/{table}", encoding="ascii") as file:
            for line in islice(file, 1, None):
                _, local, _, state, _ = line.split(maxsplit=4)
                if table.startswith("tcp") and state != TCP_LISTEN:
                    break  # The listeners come first, and a host can have a million connections.
                bound.add((table[:3], int(local.rpartition(":")[2], 16)))
    return bound


def _list_allocated(state: State) -> list[tuple[int, int]]:
    descriptions = (state.tasks[launch].description for launch in state.live.values())
    return [span for each in descriptions for span in each.resources.ranges.get("ports", ())]


def _spans_of(ports: Iterable[int]) -> Ranges:
    return merge_ranges((port, port) for port in set(ports))


def _without(spans: Ranges, others: Ranges) -> Ranges:
    return remove_ranges(spans, intersect_ranges(spans, others))
