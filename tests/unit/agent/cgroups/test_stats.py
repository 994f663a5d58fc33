"""Meters: what containers use, as both versions of control groups tell it."""

import pytest

from agent.cgroups.stats import _network, number_after
from protocol.messages.values import ContainerUsage
from tests.unit.agent.cgroups.test_hierarchy import v1_tree, v2_tree

V1 = {
    "cpu/quorate/t/c1": {"cpu.stat": "nr_periods 9\nnr_throttled 4\nthrottled_time 700\n"},
    "cpuacct/quorate/t/c1": {"cpuacct.usage": "5000\n", "cpuacct.stat": "user 2\nsystem 1\n"},
    "memory/quorate/t/c1": {
        "memory.usage_in_bytes": "4096\n",
        "memory.max_usage_in_bytes": "8192\n",
        "memory.stat": "cache 1\nrss 2\ntotal_cache 2048\ntotal_rss 1024\ntotal_rss_huge 7\n"
        "inactive_file 3\ntotal_inactive_file 2000\n",
    },
    "pids/quorate/t/c1": {"pids.current": "3\n"},
}
V2 = {
    "cpu.stat": "usage_usec 5\nuser_usec 3\nsystem_usec 2\nnr_periods 9\nnr_throttled 4\n"
    "throttled_usec 7\n",
    "memory.current": "4096\n",
    "memory.peak": "8192\n",
    "memory.stat": "anon 1024\nfile 2048\ninactive_anon 7\ninactive_file 8\n",
    "pids.current": "3\n",
    "io.stat": "8:0 rbytes=10 wbytes=20 rios=1\n8:16 rbytes=1 wbytes=2 rios=1\n",
    "cpu.pressure": "some avg10=0.00 avg60=0.00 avg300=0.00 total=11\nfull total=1\n",
    "memory.pressure": "some avg10=0.00 avg60=0.00 avg300=0.00 total=12\nfull total=1\n",
}


def test_v1_is_read_with_all_that_it_tells() -> None:
    tree, hierarchy = v1_tree()
    for group, files in V1.items():
        tree.groups[f"/cg/{group}"] = files
    tree.members["/cg/pids/quorate/t/c1"] = [7, 8]
    meter = hierarchy.meter("c1")
    assert ContainerUsage(**meter.read()) == ContainerUsage(
        cpu_ns=5000,
        throttled_ns=700,
        periods=9,
        throttled_periods=4,
        memory_bytes=4096,
        memory_peak_bytes=8192,
        pids=3,
        user_ns=20_000_000,
        system_ns=10_000_000,
        memory_rss_bytes=1024,
        memory_cache_bytes=2048,
        processes=2,
        working_set_bytes=4096 - 2000,
    )


def test_v2_is_read_with_pressure_and_all_devices() -> None:
    tree, hierarchy = v2_tree()
    tree.groups["/cg/quorate/t/c1"] = V2
    tree.members["/cg/quorate/t/c1"] = [7]
    found = ContainerUsage(**hierarchy.meter("c1").read())
    assert (found.cpu_ns, found.user_ns, found.system_ns, found.throttled_ns) == (
        5000,
        3000,
        2000,
        7000,
    )
    assert (found.memory_rss_bytes, found.memory_cache_bytes) == (1024, 2048)
    assert found.working_set_bytes == 4096 - 8
    assert (found.io_read_bytes, found.io_write_bytes) == (11, 22)
    assert (found.cpu_stalled_ns, found.memory_stalled_ns) == (11_000, 12_000)
    assert found.processes == 1


def test_meter_of_a_group_that_is_gone_says_nothing_and_closes() -> None:
    tree, hierarchy = v2_tree()
    tree.groups["/cg/quorate/t/c1"] = dict(V2)
    meter = hierarchy.meter("c1")
    del tree.groups["/cg/quorate/t/c1"]
    assert meter.read() == {}
    meter.close()
    meter.close()
    assert tree.closed == len(V2) + 1


@pytest.mark.parametrize(
    ("content", "number"), [(b"a 5\nb 7", 7), (b"b 7 c", 7), (b"a 5\n", 0), (b"b x", 0)]
)
def test_number_is_found_behind_its_key(content: bytes, number: int) -> None:
    assert number_after(content, b"b ") == number


def test_network_is_read_without_its_loopback() -> None:
    told = b"""Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop
    lo:     900       9    9    9    0     0          0         0      900       9    9    9 0 0 0 0
  eth0:    1000      10    1    2    0     0          0         0     2000      20    3    4 0 0 0 0
"""
    found: dict[str, int] = {}
    _network(told, found)
    assert ContainerUsage(**found) == ContainerUsage(
        received_bytes=1000,
        received_packets=10,
        receive_errors=1,
        receive_drops=2,
        sent_bytes=2000,
        sent_packets=20,
        send_errors=3,
        send_drops=4,
    )
