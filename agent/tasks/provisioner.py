"""Fetches URIs and pulls images for launches in worker threads."""

import asyncio
import ipaddress
import os
import urllib.parse
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TypeVar

from agent.config import MACHINE, AgentConfig
from agent.disk.enforcer import DiskEnforcer
from agent.disk.headroom import check_headroom
from agent.fetcher.cache import Cache
from agent.fetcher.cancellation import Cancellation, FetchCancelled
from agent.fetcher.disk_budget import DiskBudget
from agent.fetcher.extract.archive import Owner
from agent.fetcher.extract.tar import BadArchive
from agent.fetcher.fair_semaphore import ThreadFairSemaphore
from agent.fetcher.fetcher import Fetcher, FetchFailed, FetchRules
from agent.fetcher.http_policy import HttpPolicy
from agent.fetcher.masked_paths import MaskedPaths
from agent.fetcher.shared_archives import INSIDE, SharedArchives, link_entries
from agent.fetcher.sources import local_path
from agent.fetcher.transfer import DiskFull, Transfer, text_of
from agent.fetcher.workers import TransferPool
from agent.images.puller import ImageRules, Puller
from agent.images.references import name_in_full
from agent.images.runtime_config import PreparedImage, prepare_image
from agent.images.store import Image, ImageGoneError, ImageStore
from agent.metrics_hooks import AgentHooks
from agent.paths import Paths, Sandbox
from agent.tasks.fetch_progress import Progress
from agent.tasks.sandbox import Account
from agent.tasks.secret_copies import find_secret_copies
from protocol.messages.agent import Launch
from protocol.messages.values import HostPath
from protocol.parsing.signals import parse_signal

# Separate thread pools, so that a slow server delays neither the checkpoint nor local copies.
FETCHING_MAX, COPYING_MAX = 64, 16
UNPACKING_MAX = 4  # Each extraction takes a CPU away from the tasks.
# Interval between progress updates. It grows because every update is replicated to all masters.
PROGRESS_S_MIN, PROGRESS_S_MAX = 1.0, 30.0
PULL_TRIES = 3  # Garbage collection may remove an image's layers before they are used.

T = TypeVar("T")


@dataclass(slots=True)
class PendingLaunch:
    """A launch whose container has not started yet. A kill cancels it."""

    launch: Launch
    cancelled: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def is_active(self) -> bool:
        """Whether the launch has not been cancelled."""
        return not self.cancelled.is_set()


class Provisioner:
    """Fetches in worker threads and reports progress through `on_progress`."""

    def __init__(
        self, config: AgentConfig, paths: Paths, disk: DiskEnforcer, hooks: AgentHooks
    ) -> None:
        self.on_progress: Callable[[int, str], None] = lambda launch, text: None
        self.cache = Cache(paths.cache, config.fetch_cache_bytes)
        self.archives = SharedArchives(paths.archives, config.fetch_cache_bytes)
        self._paths = paths
        self.images = ImageStore(paths.images, paths.roots)
        self._check_headroom = partial(check_headroom, paths.work_dir, config.fetch_free_bytes_min)
        self._timeout_s = config.fetch_timeout_s
        self._bytes_max = config.fetch_bytes_max
        self._disk = disk
        self._hooks = hooks
        copies = [path] if (path := find_secret_copies()) else []
        self.masked = masked = MaskedPaths(
            os.path.realpath(paths.work_dir), lambda: (*config.secrets, *copies)
        )
        self._rules = FetchRules(self.cache, http_policy_of(config), config.fetch_schemes, masked)
        self._image_rules = ImageRules(
            fetch=self._rules,
            registry=config.image_registry,
            logins=config.image_logins,
            plain_registries=config.image_plain_registries,
        )
        # Launches that are pulling again because their layers were collected.
        self._repulling: set[int] = set()
        self._fetching = TransferPool(FETCHING_MAX, "fetch")
        self._copying = TransferPool(COPYING_MAX, "copy")
        self._unpacking = ThreadFairSemaphore(UNPACKING_MAX)

    def open(self) -> None:
        """Open the fetcher cache, the shared archives and the image store.

        Raises: OSError.
        """
        self.cache.open()
        self.archives.open(lambda launch: self._paths.container(launch).exists())
        self.images.open()

    def stop(self) -> None:
        """Stop the worker threads. A running transfer ends when its waiter is cancelled."""
        self._fetching.stop()
        self._copying.stop()

    async def fetch(
        self,
        start: PendingLaunch,
        sandbox: Sandbox,
        owner: Owner,
        reader: Owner,
        *,
        has_mounts: bool = False,
    ) -> list[HostPath]:
        """Fetch the task's URIs into its sandbox as `owner`. Local files are read as `reader`.

        Return the mounts of the shared archives, if the container can have mounts.

        Raises: FetchFailed.
        """
        uris = start.launch.description.uris
        if not uris:
            return []
        mounts: dict[str, HostPath] = {}
        started_s = asyncio.get_running_loop().time()
        disk_bytes = start.launch.description.resources.scalars.get("disk", 0)

        def work(transfer: Transfer) -> None:
            def share(key: str, unpack: Callable[[str], int]) -> None:
                tree = self.archives.use(key, start.launch.launch, unpack, transfer)
                if has_mounts:
                    mounts[key] = HostPath(str(tree), f"{INSIDE}/{key}", is_read_only=True)
                seen_at = mounts[key].path if has_mounts else str(tree)
                link_entries(tree, seen_at, str(sandbox.path), owner)

            fetcher = Fetcher(str(sandbox.path), owner, self._rules, transfer, reader)
            self._retry_with_eviction(lambda: fetcher.fetch(uris, share))

        try:
            await self._wait(start, [uri.value for uri in uris], work, DiskBudget(disk_bytes))
        except DiskFull as error:
            raise FetchFailed(str(error)) from error
        self._hooks.fetched(len(uris), asyncio.get_running_loop().time() - started_s)
        return list(mounts.values())

    async def pull(self, start: PendingLaunch, account: Account) -> PreparedImage:
        """Pull the task's image and prepare its root file system. `account` is the default user.

        Raises: FetchFailed.
        """
        name = start.launch.description.container.image.name
        full_name = name_in_full(name, self._image_rules.registry)

        def work(transfer: Transfer) -> PreparedImage:
            puller = Puller(self.images, self._image_rules, account.reader, transfer)
            try:
                for _ in range(PULL_TRIES):
                    with suppress(ImageGoneError):
                        image = self._retry_with_eviction(lambda: puller.pull(name))
                        directory = self._make_root(start.launch, image)
                        user = start.launch.description.user
                        return prepare_image(self.images, image, directory, user, account.owner)
                    self._repulling.add(start.launch.launch)
            finally:
                self._repulling.discard(start.launch.launch)
            raise ValueError("the image was repeatedly garbage-collected; the disk may be too full")

        try:
            return await self._wait(start, [full_name], work)
        except (BadArchive, FetchCancelled, DiskFull, FetchFailed) as error:
            raise FetchFailed(f"image {full_name}: {error}") from error
        except (OSError, ValueError, RecursionError) as error:
            raise FetchFailed(f"image {full_name}: {text_of(error)}") from error

    def find_stop_signal(self, launch: int) -> int:
        """Return the StopSignal of a launch's image, or 0 if there is none."""
        image = self.images.image_of(launch)
        return 0 if image is None else parse_signal(image.runtime.stop_signal)

    def free(self) -> int:
        """Delete all unused cache entries and image layers, and return a nonzero amount if any."""
        return self.cache.shrink(0) + self.archives.shrink(0) + self.images.free()

    def _retry_with_eviction(self, download: Callable[[], T]) -> T:
        """Call `download`. If the disk is full, delete unused cached data and retry once.

        Raises: DiskFull, and any exception of `download`.
        """
        try:
            return download()
        except DiskFull:
            self.cache.shrink(0)
            self.archives.shrink(0)
            if not self._repulling:
                self.images.free()
            return download()

    def _make_root(self, launch: Launch, image: Image) -> Path:
        """Create the container's writable layer, which shares the sandbox's disk quota."""
        root = self.images.make_root(launch.launch, image, self._disk.make_directory)
        disk_bytes = launch.description.resources.scalars.get("disk", 0)
        self._disk.limit_sandbox(str(root), launch.launch, disk_bytes)
        return root

    async def _wait(
        self,
        start: PendingLaunch,
        names: Sequence[str],
        work: Callable[[Transfer], T],
        budget: DiskBudget | None = None,
    ) -> T:
        """Run `work` for the given URIs or images in a thread, and return its result.

        The work is cancelled when it times out or the launch is killed.

        Raises: FetchFailed, and any exception of `work`.
        """
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + self._timeout_s
        remote = [name for name in names if not is_local(name)]
        workers = self._fetching if remote else self._copying
        launch, reported, pause_s = start.launch, "", PROGRESS_S_MIN
        owner = (launch.principal, launch.framework_id, server_of(remote[0]) if remote else "")
        transfer = self._begin(owner, budget or DiskBudget())
        progress = transfer.progress
        working = loop.create_task(workers.run(owner, work, transfer))
        cancelled = loop.create_task(start.cancelled.wait())
        try:
            while start.is_active and not working.done() and loop.time() < deadline_s:
                timeout_s = min(pause_s, deadline_s - loop.time())
                both = (working, cancelled)
                await asyncio.wait(both, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
                text = progress.describe()
                if text != reported and start.is_active and not working.done():
                    self.on_progress(launch.launch, text)
                    reported, pause_s = text, min(2 * pause_s, PROGRESS_S_MAX)
        finally:
            cancelled.cancel()
            transfer.cancellation.cancel()
            working.cancel()
        if not working.done():
            text = f"timed out after {self._timeout_s:g} s" if start.is_active else "cancelled"
            raise FetchFailed(f"{text}; {progress.describe()}")
        return working.result()

    def _begin(self, owner: tuple[str, ...], budget: DiskBudget) -> Transfer:
        cancellation = Cancellation()
        return Transfer(
            self._bytes_max,
            cancellation,
            Progress("waiting for a fetch slot"),
            self._check_headroom,
            budget,
            partial(self._unpacking.hold, owner, cancellation.check),
        )


def is_local(name: str) -> bool:
    """Return whether a URI or an image name refers to this host's file system."""
    return name.startswith("dir:") or bool(local_path(name.removeprefix("oci:")))


def server_of(name: str) -> str:
    """Return the server of a URI or an image name."""
    return urllib.parse.urlsplit(name.removeprefix("oci:")).netloc or name.partition("/")[0]


def http_policy_of(config: AgentConfig) -> HttpPolicy:
    """Build the HTTP fetch policy from the settings."""
    return HttpPolicy(
        blocked=tuple(
            ipaddress.ip_network(each) for each in config.fetch_blocked if each != MACHINE
        ),
        blocks_machine=MACHINE in config.fetch_blocked,
        redirects_max=config.fetch_redirects_max,
        proxy=config.fetch_proxy,
        no_proxy=os.environ.get("no_proxy") or os.environ.get("NO_PROXY", ""),
        ca_files=(config.fetch_ca_file,) if config.fetch_ca_file else (),
    )
