"""Keep /etc/hosts and /etc/resolv.conf of running containers in step with the host's.

Hosts replace these files, delete them, and link them into /run, which containers do not see.
Containers therefore mount copies in `<work_dir>/etc/`, and the agent rewrites the copies in place.
A view of the host needs a copy only if the host's file is hidden or lacks the container's hostname.
"""

import asyncio
import contextlib
import os
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address

import structlog

from agent.containerizer.interface import ContainerSpec
from agent.containerizer.linux.mounts import (
    NOSUID_NODEV,
    READ_ONLY,
    move_mount,
    open_tree,
    restrict,
)
from agent.containerizer.linux.namespaces import CLONE_NEWNS, join_namespaces, unshare_namespaces
from agent.containerizer.linux.processes import open_process
from agent.containerizer.network.etc_files import LOCAL_HOSTS, Bind, rewrite
from agent.containerizer.runtime_dir import PidRecord, read_spec

HOSTS, RESOLVER = "/etc/hosts", "/etc/resolv.conf"
HIDDEN = ("/run/", "/tmp/", "/var/tmp/")  # noqa: S108 - a view of the host has its own
MARKER = b" # added by Quorate"
FALLBACK_ADDRESS = "127.0.1.1"  # Debian's address for a host without a permanent one.
REFRESH_S = 1.0
CLONE_FS = 0x200

log = structlog.get_logger()


class NameFiles:
    """The copies of one agent. Only the event loop's thread may call the methods."""

    def __init__(self, directory: str, containers: str) -> None:
        """`directory` is for the copies, and `containers` has the runtime directories."""
        self._directory = directory
        self._containers = containers
        self._added: dict[str, str] = {}  # The addresses of the containers' hostnames.
        self._resolved: dict[str, str] = {}  # The addresses of the agent's advertised names.
        self._stamps: object = None  # The identity of the host's files when they were copied.
        self._needed: list[Bind] = []  # The copies that a view of the host mounts.
        self._checked: set[str] = set()  # Containers whose mounts are known to be in place.
        with contextlib.suppress(OSError):
            if os.listdir(containers):  # Running containers may have an earlier hostname.
                self._added = _parse_added(_read(self._copy_of(HOSTS)) or b"")

    async def prepare(self, spec: ContainerSpec) -> tuple[Bind, ...]:
        """Return the files to mount in a container. Raises: OSError."""
        if not spec.files and spec.hostname not in ("", spec.agent_host):
            address = await self._find_address(spec.agent_host)
            if self._added.get(spec.hostname) != address:
                self._added[spec.hostname], self._stamps = address, None
        self._refresh()
        self._checked.add(spec.container)
        if spec.layers:
            return spec.files or tuple((self._copy_of(path), path) for path in (HOSTS, RESOLVER))
        binds = ((source, os.path.realpath(path)) for source, path in spec.files or self._needed)
        # The host's root is read-only, so a missing mount point can be created only in HIDDEN.
        return tuple(
            (source, path)
            for source, path in binds
            if path.startswith(HIDDEN) or os.path.exists(path)
        )

    async def follow_host(self, find_running: Callable[[], Mapping[str, PidRecord]]) -> None:
        """Apply changes of the host's files to the running containers, until cancelled."""
        while True:
            await asyncio.sleep(REFRESH_S)
            running = find_running()
            try:
                if running:
                    self._refresh()
            except OSError as error:
                log.warning("cannot copy /etc/hosts or /etc/resolv.conf", reason=str(error))
                continue
            unchecked = [each for each in running.items() if each[0] not in self._checked]
            self._checked = set(running)
            if unchecked:
                thread = ThreadPoolExecutor(1, "name-files")  # It changes its mount namespace.
                work = thread.submit(_restore_mounts, self._containers, unchecked, self._needed)
                thread.shutdown(wait=False)
                try:
                    await asyncio.wrap_future(work)
                except OSError as error:
                    log.warning("cannot restore the containers' /etc files", reason=str(error))

    def _refresh(self) -> None:
        """Rewrite the copies if the host's files have changed. Raises: OSError."""
        stamps = [_stamp_of(path) for path in (HOSTS, RESOLVER)]
        if stamps == self._stamps:
            return
        os.makedirs(self._directory, 0o755, exist_ok=True)
        needed = []
        for path in (HOSTS, RESOLVER):
            original = _read(path)
            # Resolvers treat an empty resolv.conf like a missing one.
            content = add_hosts(original, self._added) if path == HOSTS else original or b""
            rewrite(self._copy_of(path), content)
            if content != (original or b"") or os.path.realpath(path).startswith(HIDDEN):
                needed.append((self._copy_of(path), path))
        self._stamps, self._needed, self._checked = stamps, needed, set()

    def _copy_of(self, path: str) -> str:
        return f"{self._directory}/{os.path.basename(path)}"

    async def _find_address(self, host: str) -> str:
        """Return the IP address of the agent's advertised host."""
        with contextlib.suppress(ValueError):
            return FALLBACK_ADDRESS if ip_address(host).is_unspecified else host
        if host and host not in self._resolved:
            self._resolved[host] = FALLBACK_ADDRESS
            with contextlib.suppress(OSError, UnicodeError):
                found = await asyncio.get_running_loop().getaddrinfo(host, None)
                self._resolved[host] = str(found[0][4][0])
        return self._resolved.get(host, FALLBACK_ADDRESS)


def add_hosts(content: bytes | None, addresses: Mapping[str, str]) -> bytes:
    """Return a hosts file with a line for each name that it lacks. None is a missing file."""
    content = LOCAL_HOSTS.encode() if content is None else content
    lines = content.lower().splitlines()
    for name, address in addresses.items():
        word = name.encode().lower()
        if not any(word in line.partition(b"#")[0].split()[1:] for line in lines if word in line):
            separator = b"\n" if content and not content.endswith(b"\n") else b""
            content += separator + f"{address} {name}".encode() + MARKER + b"\n"
    return content


def _parse_added(content: bytes) -> dict[str, str]:
    lines = (line for line in content.splitlines() if line.endswith(MARKER))
    words = (line.decode(errors="replace").split() for line in lines)
    return {each[1]: each[0] for each in words}


def _restore_mounts(
    containers: str, running: Iterable[tuple[str, PidRecord]], needed: list[Bind]
) -> None:
    """Mount the files again in views of the host. Call this in a thread that ends afterwards.

    The kernel detaches a mount in all namespaces when the host replaces or deletes its mount point.

    Raises: OSError.
    """
    unshare_namespaces(CLONE_FS)
    home = os.open("/proc/thread-self/ns/mnt", os.O_RDONLY | os.O_CLOEXEC)
    root = os.open("/", os.O_PATH | os.O_CLOEXEC)
    try:
        for container, record in running:
            try:
                spec = read_spec(f"{containers}/{container}")
                is_inside = os.stat(f"/proc/{record.pid}/ns/mnt").st_ino != os.fstat(home).st_ino
            except (OSError, ValueError):  # The container has just exited.
                continue
            if spec.layers or not is_inside:
                continue
            for source, _ in spec.files if spec.has_network else needed:
                with contextlib.suppress(OSError):  # The container or the mount point is gone.
                    _mount_inside(record, source)
                join_namespaces(home, CLONE_NEWNS)
                os.fchdir(root)
                os.chroot(".")
    finally:
        os.close(home)
        os.close(root)


def _mount_inside(record: PidRecord, source: str) -> None:
    """Enter a container's mount namespace, and mount a file in /etc unless it is there already."""
    with contextlib.ExitStack() as cleanup:
        task = open_process(record.pid, record.start_ticks)
        if task is None:
            return
        cleanup.callback(os.close, task)
        tree = open_tree(source)
        cleanup.callback(os.close, tree)
        restrict(tree, NOSUID_NODEV | READ_ONLY)
        join_namespaces(task, CLONE_NEWNS)
        path = f"/etc/{os.path.basename(source)}"
        if not os.path.exists(path) or not os.path.samestat(os.stat(path), os.fstat(tree)):
            move_mount(tree, path, follow_symlinks=False)  # A link could lead to the task's /run.


def _stamp_of(path: str) -> list[tuple[int, ...]]:
    """Return a value that changes whenever a file, or the link to it, changes."""
    stamp: list[tuple[int, ...]] = []
    with contextlib.suppress(OSError):
        for read_status in (os.lstat, os.stat):
            found = read_status(path)
            stamp.append((found.st_dev, found.st_ino, found.st_ctime_ns, found.st_size))
    return stamp


def _read(path: str) -> bytes | None:
    try:
        with open(path, "rb") as file:
            return file.read()
    except (FileNotFoundError, NotADirectoryError, IsADirectoryError):
        return None
