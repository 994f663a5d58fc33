"""A root made ready: what most containers see of the machine, mounted before there is an order.

It is dropped when the machine mounts or unmounts anything for longer than a moment: a container
sees what is there when it begins, and nothing that waits for one keeps a disk busy.
"""

from __future__ import annotations

import os
import select
import socket
from typing import NamedTuple

from agent.containerizer.linux.namespaces import CLONE_NEWNS, join_namespaces
from agent.containerizer.linux.rootfs import leave_machine, make_root, open_devices, open_machine
from agent.containerizer.linux.template_namespaces import Enclosure
from agent.containerizer.runtime_dir import Order

TOP = os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC
MOUNTS, NAMESPACE = "/proc/self/mountinfo", "/proc/self/ns/mnt"
CHANGED = select.POLLPRI
# Other runtimes mount and unmount a program of theirs for each container.
MOMENT_MS = 50
PAUSE_MS = 1000  # from a change to another root: many mounts come together
READ_BYTES = 1 << 16


class ReadyRoot(NamedTuple):
    """Descriptors: of its mounts and its top, and of the machine's mounts, which tell changes.

    `mounted`: what these were when they were copied; empty when they changed meanwhile.
    """

    inside: int
    top: int
    changes: int
    mounted: bytes

    @property
    def is_current(self) -> bool:
        """Whether the machine has the same mounts again, or still."""
        return _read_all(self.changes) == self.mounted

    def choose(self, order: Order) -> ReadyRoot | None:
        """Return it if it is what an order asks for, and all that the machine has mounted now.

        Otherwise it is closed.
        """
        others = (order.layers, order.devices, order.is_root_writable, order.has_network)
        is_usual = order.has_namespaces and not order.runtime and not any(others)
        if is_usual and (not await_events({self.changes: CHANGED}, 0) or self.is_current):
            return self
        self.close()
        return None

    def enter(self) -> None:
        """Leave the machine's files for it."""
        _go(self.inside, self.top)
        self.close()

    def close(self) -> None:
        for handle in (self.inside, self.top, self.changes):
            os.close(handle)

    def lasts_until(self, order: dict[int, int]) -> bool:
        """Wait for the event of an order; False: before that the machine's mounts changed."""
        while self.mounted:
            if self.changes not in await_events({**order, self.changes: CHANGED}):
                return True
            # The kernel tells a change once, so nobody after us would know.
            is_asked = await_events(order, MOMENT_MS)
            if not self.is_current:
                return False
            if is_asked:
                return True
        return False


def await_order(control: socket.socket, enclosure: Enclosure) -> ReadyRoot | None:
    """Return once there is something to hear from `control`, with what is ready by then."""
    order = {control.fileno(): select.POLLIN}
    while True:
        try:
            ready = _make_ready(enclosure)
        except OSError:  # who is launched meets it too, and tells
            return None
        if ready.lasts_until(order):
            return ready
        ready.close()
        if await_events(order, PAUSE_MS):
            return None


def _make_ready(enclosure: Enclosure) -> ReadyRoot:
    changes = os.open(MOUNTS, os.O_RDONLY | os.O_CLOEXEC)  # from before they are copied
    mounted = _read_all(changes)
    home, outside = _open_place()
    machine = open_machine()
    leave_machine(enclosure)
    make_root(machine, open_devices({}))
    os.close(machine)
    inside, top = _open_place()
    _go(home, outside)
    for handle in (home, outside):
        os.close(handle)
    is_whole = not await_events({changes: CHANGED}, 0)
    return ReadyRoot(inside, top, changes, mounted if is_whole else b"")


def _read_all(handle: int) -> bytes:
    os.lseek(handle, 0, os.SEEK_SET)
    found = bytearray()
    while part := os.read(handle, READ_BYTES):
        found += part
    return bytes(found)


def _open_place() -> tuple[int, int]:
    """Return descriptors of the mounts that we see, and of the top that we have among them."""
    return os.open(NAMESPACE, os.O_RDONLY | os.O_CLOEXEC), os.open("/", TOP)


def _go(mounts: int, top: int) -> None:
    join_namespaces(mounts, CLONE_NEWNS)
    os.fchdir(top)
    os.chroot(".")


def await_events(events: dict[int, int], timeout_ms: int | None = None) -> list[int]:
    """Return the descriptors with an event, once there is one or the time is over."""
    poll = select.poll()
    for handle, event in events.items():
        poll.register(handle, event)
    return [handle for handle, _ in poll.poll(timeout_ms)]
