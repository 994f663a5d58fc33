"""What is old goes, and on a nearly full disk what no task needs, soonest had again first."""

import os
import time
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from agent.config import AgentConfig
from agent.core.state import State
from agent.core.tasks import AcceptLaunch, ContainerStarted
from agent.disk.enforcer import DiskEnforcer, Excess
from agent.disk.gc import FULL_DISK_CHECK_S, YOUNG_NS, GarbageCollector, Removed, choose_pause_s
from agent.fetcher.cache import CacheEntry
from agent.images.store import Image
from agent.metrics_hooks import NullAgentHooks
from agent.paths import Paths, Sandbox
from agent.tasks.provisioner import Provisioner
from agent.tasks.sandbox import empty_sandboxes, make_sandbox, mark_ended
from tests.faults.harness.disks import small_disk
from tests.unit.agent.core.harness import CoreHarness, launch_of

MIB = 1 << 20
DAY_NS = 86_400 * 1_000_000_000


@dataclass
class House:
    """An agent's directory with a cached file, an unused image, and two sandboxes that ended."""

    paths: Paths
    provisioner: Provisioner = field(init=False)

    def __post_init__(self) -> None:
        disk = DiskEnforcer(self.paths)
        config = AgentConfig(work_dir=str(self.paths.work_dir), insecure=True)
        self.provisioner = Provisioner(config, self.paths, disk, NullAgentHooks())
        self.provisioner.open()
        cache, images = self.provisioner.cache, self.provisioner.images
        received = cache.receive()
        received.write(b"content")
        cache.keep("http://host/file", received, CacheEntry("0" * 64))
        cache.drop(received)
        (images.layers / "l1").mkdir()
        images.remember("sha256:1", Image(("l1",)))
        for launch in (1, 2):
            path = self.paths.sandbox("f1", "t1", launch)
            make_sandbox(Sandbox("f1", "t1", launch, path), None, disk, 0)
            mark_ended(Sandbox("f1", "t1", launch, path), time.time_ns())

    def collect(self, headroom: float, later_ns: int) -> Removed:
        config = AgentConfig(insecure=True, disk_headroom=headroom)
        disk = DiskEnforcer(self.paths)
        now_ns = time.time_ns() + later_ns
        keeper = GarbageCollector(config, self.paths, self.provisioner, disk, lambda: now_ns)
        return keeper.collect_once({2})

    def watch_full_disk(self, state: State) -> Excess | None:
        config, disk = AgentConfig(insecure=True), DiskEnforcer(self.paths)
        keeper = GarbageCollector(config, self.paths, self.provisioner, disk, time.time_ns)
        return keeper.free_full_disk(state, tuple(state.live.values()), 0)


def state_of(*tasks: tuple[str, str, int]) -> State:
    """What an agent knows that runs these: framework, task, launch."""
    life = CoreHarness()
    for framework, task, launch in tasks:
        life.give(AcceptLaunch(replace(launch_of(launch, task), framework_id=framework)))
        life.give(ContainerStarted(launch, 1 << 30, 7))
    return life.state


@pytest.fixture
def house(tmp_path: Path) -> House:
    return House(Paths(str(tmp_path)))


def test_what_is_neither_old_nor_in_the_way_stays(house: House) -> None:
    assert house.collect(0.0, 6 * DAY_NS) == Removed()


def test_images_and_files_that_nobody_used_for_long_go(house: House) -> None:
    (house.paths.images / "records" / "torn").touch()  # by a power cut
    assert house.collect(0.0, 8 * DAY_NS) == Removed(layers=1, cached_bytes=7)


def test_nearly_full_disk_costs_all_that_no_task_needs(house: House) -> None:
    free = os.statvfs(house.paths.work_dir)
    assert free.f_bavail < 0.999999 * free.f_blocks  # so that the disk is short of it
    assert house.collect(0.999999, 0) == Removed(cached_bytes=7)  # all else is too young
    assert house.collect(0.999999, 2 * YOUNG_NS) == Removed(sandboxes=1, layers=1)
    assert house.paths.sandbox("f1", "t1", 2).exists()


def test_disk_that_is_nearly_out_of_files_is_short_too(tmp_path: Path) -> None:
    with small_disk(tmp_path / "disk", 64, files=100) as disk:
        house = House(Paths(str(disk)))
        assert house.collect(0.1, 2 * YOUNG_NS) == Removed()
        while os.statvfs(disk).f_favail:
            (house.paths.sandbox("f1", "t1", 1) / os.urandom(8).hex()).touch()
        assert house.collect(0.1, 2 * YOUNG_NS) == Removed(sandboxes=1, layers=1, cached_bytes=7)


def test_full_disk_costs_ended_tasks_all_but_their_outputs(house: House) -> None:
    ended, running = (house.paths.sandbox("f1", "t1", launch) for launch in (1, 2))
    for sandbox in (ended, running):
        for name in ("stdout", "big"):
            (sandbox / name).write_bytes(b"content")
        (sandbox / "directory").mkdir()
    later_ns = time.time_ns() + YOUNG_NS
    [emptied] = empty_sandboxes(house.paths, {2}, later_ns, lambda: True)
    assert emptied.launch == 1
    assert os.listdir(ended) == ["stdout"]
    assert len(os.listdir(running)) == 3
    assert empty_sandboxes(house.paths, {2}, later_ns, lambda: True) == []


def test_room_that_an_ended_task_leaves_is_made_at_once_however_long_the_look_took() -> None:
    assert choose_pause_s(30.0, has_ended=True) == FULL_DISK_CHECK_S
    assert choose_pause_s(30.0, has_ended=False) > 30.0


def test_image_that_filled_the_disk_goes_before_any_task(tmp_path: Path) -> None:
    with small_disk(tmp_path / "disk", 64) as disk:
        paths = Paths(str(disk))
        house, state = House(paths), state_of(("f1", "t1", 1), ("f2", "t2", 2))
        (paths.sandbox("f1", "t1", 1) / "big").write_bytes(bytes(24 * MIB))  # without a limit
        (house.provisioner.images.layers / "l1" / "big").write_bytes(bytes(37 * MIB))
        assert house.watch_full_disk(state) is None
        assert not (house.provisioner.images.layers / "l1").exists()


def test_who_alone_needs_a_big_image_answers_for_it(tmp_path: Path) -> None:
    with small_disk(tmp_path / "disk", 64) as disk:
        paths = Paths(str(disk))
        house, state = House(paths), state_of(("f1", "t1", 1), ("f2", "t2", 2))
        (paths.sandbox("f1", "t1", 1) / "big").write_bytes(bytes(24 * MIB))
        images = house.provisioner.images
        (images.layers / "l1" / "big").write_bytes(bytes(37 * MIB))
        images.make_root(2, Image(("l1",)), os.mkdir)
        excess = house.watch_full_disk(state)
        assert excess is not None
        assert excess.launch == 2
        images.make_root(1, Image(("l1",)), os.mkdir)  # now it is there for both
        excess = house.watch_full_disk(state)
        assert excess is not None
        assert excess.launch == 1
