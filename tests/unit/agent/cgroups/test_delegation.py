"""The choice of the base cgroup on different kinds of hosts."""

import pytest

from agent.cgroups.delegation import SYSTEMD_DIRECTORY, Delegation, Host, find_own_cgroups
from agent.cgroups.v2 import HierarchyV2
from tests.unit.agent.cgroups.cgroup_tree import V2_FILES, CgroupTree

TOP = "/sys/fs/cgroup"
UNIT = "/system.slice/quorate.service"
V2 = f"30 1 0:26 / {TOP} rw - cgroup2 cgroup2 rw\n"
V1 = "".join(
    f"30 1 0:26 / {TOP}/{name} rw - cgroup cgroup rw,{options}\n"
    for name, options in (("cpu", "cpu"), ("memory", "memory"), ("systemd", "name=systemd"))
)
AGENT, INIT, SHELL = 100, 1, 50


class FakeHost(Host):
    def __init__(self, own, *, marked="", others=(), is_root=True, has_systemd=False, mounts=V2):
        self.own, self.marked, self.is_root = own, marked, is_root
        self.existing = {SYSTEMD_DIRECTORY} if has_systemd else set()
        self.members = " ".join(map(str, (AGENT, *others)))
        membership = f"3:cpu:/\n2:memory:{own}\n1:name=systemd:{own}\n0::{own}\n"
        self.files = {"/proc/self/mountinfo": mounts, "/proc/self/cgroup": membership}

    def read(self, path):
        return self.members if path.endswith("/cgroup.procs") else self.files[path]

    def exists(self, path):
        return path in self.existing

    def is_writable(self, directory):
        return self.is_root or self.own.split("/")[1] in directory

    def is_marked(self, directory):
        return bool(self.marked) and directory == TOP + self.marked

    def belongs_to_agent(self, pid, work_dir):
        return pid == AGENT


def find_base(host, point=TOP):
    return Delegation(host).find_bases("/work", "tree")[point].removeprefix(point)


HOSTS = {
    "top of the hierarchy": (FakeHost("/"), ""),
    "unit with a subgroup": (FakeHost(f"{UNIT}/main", marked=UNIT, has_systemd=True), UNIT),
    "unit without delegation": (FakeHost(UNIT, has_systemd=True), ""),
    "root's unit without a subgroup": (FakeHost(UNIT, marked=UNIT, has_systemd=True), ""),
    "user's unit": (FakeHost(UNIT, marked=UNIT, has_systemd=True, is_root=False), UNIT),
    "user's unit on an old systemd": (FakeHost(UNIT, has_systemd=True, is_root=False), UNIT),
    "user's terminal": (FakeHost("/a.scope", others=[SHELL], has_systemd=True, is_root=False), ""),
    "unit in a delegated unit": (FakeHost(f"{UNIT}/a.scope", marked=UNIT, has_systemd=True), ""),
    "delegated scope": (FakeHost("/a.scope", marked="/a.scope", has_systemd=True), "/a.scope"),
    "cgroup of the agent alone": (FakeHost("/agent"), "/agent"),
    "shared cgroup": (FakeHost("/shared", others=[SHELL]), ""),
    "user's only writable cgroup": (FakeHost("/u1", others=[SHELL], is_root=False), "/u1"),
    "container without a namespace": (FakeHost("/docker/1", others=[INIT]), "/docker/1"),
    "restart in the leaf": (FakeHost("/docker/1/quorate-agent", others=[INIT]), "/docker/1"),
    "restart in the leaf of a namespace": (FakeHost("/quorate-agent", others=[INIT]), ""),
}


@pytest.mark.parametrize("name", HOSTS)
def test_base_is_the_delegated_cgroup_or_the_top(name):
    host, base = HOSTS[name]
    assert find_base(host) == base


def test_base_stays_when_other_processes_join_it():
    host = FakeHost("/agent", others=[SHELL])
    host.existing.add(f"{TOP}/agent/quorate/tree")
    assert find_base(host) == "/agent"


def test_mark_in_the_systemd_hierarchy_applies_to_the_v1_controllers():
    host = FakeHost(UNIT, marked=f"/systemd{UNIT}", has_systemd=True, mounts=V1)
    assert find_base(host, f"{TOP}/memory") == UNIT
    assert find_base(host, f"{TOP}/cpu") == ""


def test_user_keeps_only_the_writable_v1_hierarchies():
    delegation = Delegation(FakeHost("/u1", is_root=False, mounts=V1))
    usable = delegation.find_usable_mounts(delegation.find_bases("/work", "tree"))
    assert usable.v1 == {"memory": f"{TOP}/memory"}


@pytest.mark.parametrize(("own", "is_blocked"), [(UNIT, True), (f"{UNIT}/main", False)])
def test_unit_without_a_subgroup_cannot_be_restarted(own, is_blocked):
    delegation = Delegation(FakeHost(own, marked=UNIT, has_systemd=True))
    assert delegation.blocks_restart(TOP + UNIT) == is_blocked


@pytest.mark.parametrize(
    ("root", "path", "below"),
    [
        ("/docker/1", "/docker/1", ""),
        ("/docker/1", "/docker/1/inner", "/inner"),
        ("/docker/1", "/docker/12", ""),
        ("/", "/../outside", ""),
        ("/a\\040b", "/a b/c:d", "/c:d"),
    ],
)
def test_own_cgroup_is_relative_to_the_root_of_the_mount(root, path, below):
    mountinfo = f"30 1 0:26 {root} /cg rw - cgroup cgroup rw,cpu,cpuacct\n"
    assert find_own_cgroups(mountinfo, f"2:cpu,cpuacct:{path}\n0::/\n") == {"/cg": f"/cg{below}"}


def test_agent_without_tasks_lets_systemd_start_its_successor():
    tree = CgroupTree({"/unit": V2_FILES})
    tree.make("/unit/quorate-agent")
    hierarchy = HierarchyV2("/unit/quorate/t", files=tree)
    hierarchy.prepare()
    tree.make("/unit/quorate/t/1")
    hierarchy.remove_empty()
    assert tree.read("/unit/cgroup.subtree_control") == "cpu memory pids"
    hierarchy.remove("1")
    hierarchy.remove_empty()
    assert tree.log[-1] == ("/unit/cgroup.subtree_control", "-cpu -memory -pids")
