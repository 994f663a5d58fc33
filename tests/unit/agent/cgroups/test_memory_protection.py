"""Protection of a task's requested memory from reclaim, on a fake cgroup tree."""

import errno

from agent.cgroups.hierarchy import Limits
from agent.cgroups.v1 import HierarchyV1
from agent.cgroups.v2 import HierarchyV2
from tests.unit.agent.cgroups.cgroup_tree import V1_FILES, V2_FILES, CgroupTree, create

MIB = 1 << 20
SOFT_LIMIT = "memory.soft_limit_in_bytes"


class IgnoringTree(CgroupTree):
    """A kernel that accepts a soft limit and does not store it."""

    def write(self, path, value):
        if not path.endswith(SOFT_LIMIT):
            super().write(path, value)


def prepare_v1(kind):
    tree = kind({"/cg": {**V1_FILES["memory"], SOFT_LIMIT: "9223372036854771712\n"}})
    hierarchy = HierarchyV1({"memory": "/cg/quorate/t"}, tree)
    hierarchy.prepare()
    return tree, hierarchy


def request(mib):
    return Limits(1000, mib * MIB, 0, memory_limit_bytes=1024 * MIB)


def test_v1_protects_memory_if_the_kernel_keeps_the_soft_limit():
    tree, hierarchy = prepare_v1(CgroupTree)
    assert hierarchy.protects_memory()
    assert tree.read(f"/cg/quorate/t/{SOFT_LIMIT}") == "-1"


def test_v1_does_not_protect_memory_if_the_kernel_ignores_the_soft_limit():
    assert not prepare_v1(IgnoringTree)[1].protects_memory()


def test_v1_does_not_protect_memory_if_the_kernel_refuses_the_soft_limit():
    tree, hierarchy = prepare_v1(CgroupTree)
    tree.refused[SOFT_LIMIT] = errno.EOPNOTSUPP
    assert not hierarchy.protects_memory()


def test_v2_parents_protect_the_sum_of_the_requests():
    tree = CgroupTree({"/cg": V2_FILES})
    ours, other = (HierarchyV2(f"/cg/quorate/{name}", files=tree) for name in ("t", "other"))

    def read_parents():
        return [int(tree.read(f"/cg/quorate{each}/memory.low")) // MIB for each in ("/t", "")]

    ours.prepare()
    other.prepare()
    create(other, "1", request(1000))
    create(ours, "1", request(100))
    create(ours, "2", request(50))
    create(ours, "revocable", request(500)._replace(is_revocable=True))
    assert read_parents() == [150, 1150]
    assert ours.resize("2", request(70)) == ""
    assert read_parents() == [170, 1170]
    assert ours.remove("1")
    assert read_parents() == [70, 1070]


def test_v2_names_the_cgroup_above_the_agent_that_cancels_the_protection():
    tree = CgroupTree({"/cg": {**V2_FILES, "memory.low": "0\n"}})
    for directory in ("/cg/slice", "/cg/slice/unit"):
        tree.make(directory)
    hierarchy = HierarchyV2("/cg/slice/unit/quorate/t", files=tree)
    for directory in ("/cg/slice/unit", "/cg/slice"):
        assert hierarchy.find_unprotected() == directory
        tree.write(f"{directory}/memory.low", "max")
    assert hierarchy.protects_memory()
