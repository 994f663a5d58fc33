"""A root file system that an idle supervisor's child builds before a launch is requested.

It is the default root: a read-only view of the host. It is discarded when the host's mounts change
for longer than SETTLE_MS. A container therefore sees the mounts that exist when it starts, and an
idle child never keeps an unmounted disk busy.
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
# Ignore shorter changes: other runtimes briefly mount their own binary for each container.
SETTLE_MS = 50
PAUSE_MS = 1000  # The delay before a rebuild, because mount changes come in bursts.
READ_BYTES = 1 << 16


class PrebuiltRoot(NamedTuple):
    """A prebuilt root.

    `inside` is its mount namespace and `top` its root directory. `changes` is the host's open
    mountinfo, which signals changes. `mounted` is the content of that file when the root was built,
    or empty if it changed during the build.
    """

    inside: int
    top: int
    changes: int
    mounted: bytes

    @property
    def is_current(self) -> bool:
        """Whether the host's mounts are the same as when the root was built."""
        return _read_all(self.changes) == self.mounted

    def take_if_suitable(self, spec: LaunchSpec) -> PrebuiltRoot | None:
        """Return this root if it is current and suits the spec. Otherwise close it."""
        others = (spec.layers, spec.devices, spec.is_root_writable, spec.has_network)
        is_native = spec.has_namespaces and bool(spec.hierarchy) and not spec.runtime
        is_default = is_native and not any(others)
        if is_default and (not poll_events({self.changes: CHANGED}, 0) or self.is_current):
            return self
        self.close()
        return None

    def enter(self) -> None:
        """Make it the caller's root."""
        _switch_root(self.inside, self.top)
        self.close()

    def close(self) -> None:
        for handle in (self.inside, self.top, self.changes):
            os.close(handle)

    def stays_current_until(self, request: dict[int, int]) -> bool:
        """Wait for the poll event `request`. Return False if the host's mounts change first."""
        while self.mounted:
            if self.changes not in poll_events({**request, self.changes: CHANGED}):
                return True
            # The kernel signals a change only once, so it must be checked here.
            has_request = poll_events(request, SETTLE_MS)
            if not self.is_current:
                return False
            if has_request:
                return True
        return False


def prebuild_until_request(
    control: socket.socket, template: TemplateNamespaces
) -> PrebuiltRoot | None:
    """Keep a current root built until `control` is readable. Return it, if there is one."""
    request = {control.fileno(): select.POLLIN}
    while True:
        try:
            prebuilt = _prebuild(template)
        except OSError:  # The launch will meet the same error and report it.
            return None
        if prebuilt.stays_current_until(request):
            return prebuilt
        prebuilt.close()
        if poll_events(request, PAUSE_MS):
            return None


def _prebuild(template: TemplateNamespaces) -> PrebuiltRoot:
    changes = os.open(MOUNTS, os.O_RDONLY | os.O_CLOEXEC)  # Opened first, so no change is missed.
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
    is_consistent = not poll_events({changes: CHANGED}, 0)
    return PrebuiltRoot(inside, top, changes, mounted if is_consistent else b"")


def _read_all(handle: int) -> bytes:
    os.lseek(handle, 0, os.SEEK_SET)
    found = bytearray()
    while part := os.read(handle, READ_BYTES):
        found += part
    return bytes(found)


def _open_current_root() -> tuple[int, int]:
    """Open the caller's mount namespace and root directory."""
    return os.open(NAMESPACE, os.O_RDONLY | os.O_CLOEXEC), os.open("/", TOP)


def _switch_root(mounts: int, top: int) -> None:
    join_namespaces(mounts, CLONE_NEWNS)
    os.fchdir(top)
    os.chroot(".")


def poll_events(events: dict[int, int], timeout_ms: int | None = None) -> list[int]:
    """Poll descriptors for the given event masks, and return those that are ready."""
    poll = select.poll()
    for handle, event in events.items():
        poll.register(handle, event)
    return [handle for handle, _ in poll.poll(timeout_ms)]
