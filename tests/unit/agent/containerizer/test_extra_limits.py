"""What few containers wish for: written for them, and for nobody else."""

import errno
import os

import pytest

from agent.cgroups.hierarchy import ExtraLimits, Limits
from agent.cgroups.v1 import HierarchyV1
from agent.cgroups.v2 import CONTROLLERS, HierarchyV2
from tests.unit.agent.cgroups.cgroup_tree import V2_FILES, CgroupTree, create

PLAIN = Limits(cpus_milli=1000, memory_bytes=64 << 20, pids_max=20)
WISHES = ExtraLimits("1,3", 200, 5000, 0, "254:0", devices=((2, 10, 200),), huge_bytes=4 << 20)
SPECIAL = PLAIN._replace(extras=WISHES)
ROOTS = {
    "/cg/cpuset": {"cpuset.cpus": "", "cpuset.mems": ""},
    "/cg/devices": {"devices.list": "a *:* rwm", "devices.deny": "", "devices.allow": ""},
    "/cg/blkio": {"blkio.bfq.weight": "100", "blkio.throttle.read_bps_device": ""},
    "/cg/hugetlb": {"hugetlb.2MB.limit_in_bytes": "", "hugetlb.2MB.usage_in_bytes": "0"},
    "/cg/unified": {"cgroup.procs": ""},
}


def hybrid() -> tuple[CgroupTree, HierarchyV1]:
    tree = CgroupTree(ROOTS)
    tree.groups["/cg/cpuset"] = {"cpuset.cpus": "0-3", "cpuset.mems": "0"}
    names = ("cpuset", "devices", "blkio", "hugetlb")
    directories = {name: f"/cg/{name}/quorate/t" for name in names}
    hierarchy = HierarchyV1(directories, tree, "/cg/unified/quorate/t")
    hierarchy.prepare()
    return tree, hierarchy


def test_v1_gives_only_whom_it_pins_a_cpuset() -> None:
    tree, hierarchy = hybrid()
    create(hierarchy, "c1", PLAIN)
    create(hierarchy, "c2", SPECIAL)
    assert "/cg/cpuset/quorate/t/c1" not in tree.groups
    assert tree.groups["/cg/cpuset/quorate/t/c2"] == {"cpuset.cpus": "1,3", "cpuset.mems": "0"}
    entered = [[path.split("/")[2] for path in hierarchy.join_files(name)] for name in ("c1", "c2")]
    assert entered == [["devices", "blkio", "hugetlb"], ["cpuset", "blkio", "hugetlb"]]


def test_v1_denies_devices_once_for_all() -> None:
    tree, hierarchy = hybrid()
    written = [value for path, value in tree.log if "devices" in path]
    assert written[:2] == ["a", "c 1:3 rwm"]
    tree.groups["/cg/devices/quorate/t"]["devices.list"] = "c 1:3 rwm"
    tree.log.clear()
    hierarchy.prepare()  # an agent that comes back to running containers
    assert [path for path, _ in tree.log if "devices" in path] == []


def test_v1_holds_devices_for_nobody_while_others_have_members() -> None:
    """The kernel refuses it then; who holds them by itself cannot do with what was held before."""
    tree, hierarchy = hybrid()
    devices = tree.groups["/cg/devices/quorate/t"]
    tree.refused = {"devices.deny": errno.EINVAL, "devices.allow": errno.EINVAL}
    hierarchy.prepare()
    devices["devices.list"] = "c 1:3 rwm"
    with pytest.raises(OSError, match="another backend's tasks still use"):
        hierarchy.prepare(holds_devices=False)
    tree.refused.clear()
    hierarchy.prepare(holds_devices=False)
    assert devices["devices.allow"] == "a"


def test_v1_writes_wishes_of_the_disk() -> None:
    tree, hierarchy = hybrid()
    create(hierarchy, "c2", SPECIAL)
    group = tree.groups["/cg/blkio/quorate/t/c2"]
    assert group == {"blkio.bfq.weight": "200", "blkio.throttle.read_bps_device": "254:0 5000"}


def test_v2_weighs_disks_by_each_scheduler_that_there_is() -> None:
    files = {"io.bfq.weight": "default 100", "io.max": ""}
    tree = CgroupTree({"/cg": {**V2_FILES, **files}})
    hierarchy = HierarchyV2("/cg/quorate/t", ("io",), tree)
    hierarchy.prepare()
    create(hierarchy, "c1", PLAIN._replace(extras=ExtraLimits(io_weight=200)))
    assert tree.groups["/cg/quorate/t/c1"]["io.bfq.weight"] == "200"
    assert hierarchy.explain_disk(ExtraLimits(io_weight=200)) == ""


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("has_io", [True, False])
def test_what_no_disk_gives_is_explained(version: int, has_io: bool) -> None:
    tree = CgroupTree({"/cg": V2_FILES})
    hierarchy = (
        HierarchyV1({"blkio": "/cg/quorate/t"} if has_io else {}, tree)
        if version == 1
        else HierarchyV2("/cg/quorate/t", ("io",) if has_io else (), tree)
    )
    hierarchy.prepare()
    assert hierarchy.explain_disk(ExtraLimits(cpus="1")) == ""
    why = "neither BFQ nor io.cost" if has_io else "no io cgroup is mounted"
    assert hierarchy.explain_disk(ExtraLimits(io_weight=1)).endswith(why)
    assert bool(hierarchy.explain_disk(ExtraLimits(read_bytes_max=1))) is not has_io


def test_v1_gives_huge_pages_to_who_has_them() -> None:
    tree, hierarchy = hybrid()
    create(hierarchy, "c1", PLAIN)
    create(hierarchy, "c2", SPECIAL)
    groups = [tree.groups[f"/cg/hugetlb/quorate/t/{name}"] for name in ("c1", "c2")]
    assert [group["hugetlb.2MB.limit_in_bytes"] for group in groups] == ["0", str(4 << 20)]


def test_container_with_a_group_of_version_2_is_born_there() -> None:
    tree, hierarchy = hybrid()
    create(hierarchy, "c1", PLAIN)
    place = "/cg/unified/quorate/t/c1"
    assert hierarchy.clone_target("c1") == ""
    for path in (os.path.dirname(os.path.dirname(place)), os.path.dirname(place), place):
        tree.make(path)
    assert hierarchy.clone_target("c1") == place
    assert hierarchy.remove("c1")
    assert place not in tree.groups


def test_v2_writes_wishes_beside_the_limits() -> None:
    files = {"cpuset.cpus": "", "io.weight": "default 100", "io.max": "", "hugetlb.2MB.max": "max"}
    tree = CgroupTree({"/cg": {**V2_FILES, **files}})
    hierarchy = HierarchyV2("/cg/quorate/t", CONTROLLERS, tree)
    hierarchy.prepare()
    create(hierarchy, "c1", PLAIN)
    assert tree.groups["/cg/quorate/t/c1"]["hugetlb.2MB.max"] == "0"
    assert tree.groups["/cg/quorate/t/c1"]["io.max"] == ""
    tree.log.clear()
    create(hierarchy, "c2", SPECIAL)
    written = {os.path.basename(path): value for path, value in tree.log}
    assert tree.devices == {"/cg/quorate/t": (), "/cg/quorate/t/c2": ((2, 10, 200),)}
    assert written["cpuset.cpus"] == "1,3"
    assert written["io.weight"] == "200"
    assert written["io.max"] == "254:0 rbps=5000"
    assert written["hugetlb.2MB.max"] == str(4 << 20)
