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
from agent.containerizer.linux.rootfs import enter_template, make_root, open_devices, open_host_root
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.runtime_dir import LaunchSpec

TOP = os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC
MOUNTS, NAMESPACE = "/proc/self/mountinfo", "/proc/self/ns/mnt"
CHANGED = select.POLLPRI
# Other runtimes mount and unmount a program of theirs for each container.
SETTLE_MS = 50
PAUSE_MS = 1000  # from a change to another root: many mounts come together
READ_BYTES = 1 << 16


class PrebuiltRoot(NamedTuple):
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

    def take_if_suitable(self, spec: LaunchSpec) -> PrebuiltRoot | None:
        """Return it if it is what an order asks for, and all that the machine has mounted now.

        Otherwise it is closed.
        """
        others = (spec.layers, spec.devices, spec.is_root_writable, spec.has_network)
        is_usual = spec.has_namespaces and not spec.runtime and not any(others)
        if is_usual and (not poll_events({self.changes: CHANGED}, 0) or self.is_current):
            return self
        self.close()
        return None

    def enter(self) -> None:
        """Leave the machine's files for it."""
        _switch_root(self.inside, self.top)
        self.close()

    def close(self) -> None:
        for handle in (self.inside, self.top, self.changes):
            os.close(handle)

    def stays_current_until(self, request: dict[int, int]) -> bool:
        """Wait for the event of an order; False: before that the machine's mounts changed."""
        while self.mounted:
            if self.changes not in poll_events({**request, self.changes: CHANGED}):
                return True
            # The kernel tells a change once, so nobody after us would know.
            has_request = poll_events(request, SETTLE_MS)
            if not self.is_current:
                return False
            if has_request:
                return True
        return False


def prebuild_until_request(
    control: socket.socket, template: TemplateNamespaces
) -> PrebuiltRoot | None:
    """Return once there is something to hear from `control`, with what is ready by then."""
    request = {control.fileno(): select.POLLIN}
    while True:
        try:
            prebuilt = _prebuild(template)
        except OSError:  # who is launched meets it too, and tells
            return None
        if prebuilt.stays_current_until(request):
            return prebuilt
        prebuilt.close()
        if poll_events(request, PAUSE_MS):
            return None


def _prebuild(template: TemplateNamespaces) -> PrebuiltRoot:
    changes = os.open(MOUNTS, os.O_RDONLY | os.O_CLOEXEC)  # from before they are copied
    mounted = _read_all(changes)
    home, outside = _open_current_root()
    host_root = open_host_root()
    enter_template(template)
    make_root(host_root, open_devices({}))
    os.close(host_root)
    inside, top = _open_current_root()
    _switch_root(home, outside)
    for handle in (home, outside):
        os.close(handle)
    is_whole = not poll_events({changes: CHANGED}, 0)
    return PrebuiltRoot(inside, top, changes, mounted if is_whole else b"")


def _read_all(handle: int) -> bytes:
    os.lseek(handle, 0, os.SEEK_SET)
    found = bytearray()
    while part := os.read(handle, READ_BYTES):
        found += part
    return bytes(found)


def _open_current_root() -> tuple[int, int]:
    """Return descriptors of the mounts that we see, and of the top that we have among them."""
    return os.open(NAMESPACE, os.O_RDONLY | os.O_CLOEXEC), os.open("/", TOP)


def _switch_root(mounts: int, top: int) -> None:
    join_namespaces(mounts, CLONE_NEWNS)
    os.fchdir(top)
    os.chroot(".")


def poll_events(events: dict[int, int], timeout_ms: int | None = None) -> list[int]:
    """Return the descriptors with an event, once there is one or the time is over."""
    poll = select.poll()
    for handle, event in events.items():
        poll.register(handle, event)
    return [handle for handle, _ in poll.poll(timeout_ms)]
