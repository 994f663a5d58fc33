"""A container's control groups, with the limits that its order asks for."""

import os
import stat
import time
from typing import NamedTuple

from agent.cgroups.bpf_ports import allow_ports
from agent.cgroups.hierarchy import Hierarchy, Limits, Wishes
from agent.cgroups.mounts import restore_hierarchy
from agent.containerizer.runtime_dir import Order, StepError

END_TRIES_MAX = 2000  # at 5 ms: what a killed task may take to leave its groups


class Places(NamedTuple):
    """Where a process of a container belongs."""

    entrances: list[str]  # files to which it writes `0`
    birthplace: str  # the group that it must be born in, if there is one
    counting: str = ""  # the entrance of the group that limits processes
    accounts: tuple[str, str, str] = ("", "", "")  # as `Hierarchy.accounts`


def find_places(order: Order) -> Places:
    """Return them when the groups are made."""
    if not order.hierarchy:
        return Places([], "")
    return _find(restore_hierarchy(order.hierarchy), order.container)


def describe_places(places: Places) -> str:
    """Return them as lines, for who shall not have to look for them again."""
    return "\n".join((places.birthplace, places.counting, *places.accounts, *places.entrances))


def parse_places(text: str) -> Places:
    """Return what `describe_places` was given."""
    birthplace, counting, times, peak, kills, *entrances = text.split("\n")
    return Places(entrances, birthplace, counting, (times, peak, kills))


def _find(hierarchy: Hierarchy, container: str) -> Places:
    return Places(
        hierarchy.entrances(container),
        hierarchy.birthplace(container),
        hierarchy.counting(container),
        hierarchy.accounts(container),
    )


def make_groups(order: Order) -> Places:
    """Make them where there are to be any, and return where they are.

    They hold nobody to anything before `limit_groups`. Raises: StepError.
    """
    if not order.hierarchy:
        return Places([], "")
    hierarchy = restore_hierarchy(order.hierarchy)
    limits = _limits_of(order)
    if fault := hierarchy.explain_disk(limits.wishes):
        raise StepError("cgroup", fault)
    mask = os.umask(0o022)  # containers read their control groups, whoever they are
    try:
        hierarchy.create(order.container, limits)
        if order.ports:
            allow_ports(f"{hierarchy.port_groups}/{order.container}", order.ports)
    except OSError as error:
        hierarchy.remove(order.container)
        raise StepError("cgroup", str(error)) from error
    finally:
        os.umask(mask)
    return _find(hierarchy, order.container)


def limit_groups(order: Order) -> None:
    """Write the limits while the task may be on its way in.

    Raises: StepError; then the task is killed, and the groups are gone.
    """
    if not order.hierarchy:
        return
    hierarchy = restore_hierarchy(order.hierarchy)
    try:
        hierarchy.limit(order.container, _limits_of(order))
    except OSError as error:
        _clear(hierarchy, order.container)
        raise StepError("cgroup", str(error)) from error


def _clear(hierarchy: Hierarchy, container: str) -> None:
    """Remove groups with who is in them."""
    for _ in range(END_TRIES_MAX):
        hierarchy.kill(container)
        if hierarchy.remove(container):
            return
        time.sleep(0.005)


def _limits_of(order: Order) -> Limits:
    return Limits(
        order.cpus_milli,
        order.memory_bytes,
        order.pids_max,
        order.cpus_limit_milli,
        order.memory_limit_bytes,
        order.is_revocable,
        _wishes_of(order),
    )


def _wishes_of(order: Order) -> Wishes:
    weight, read_max, write_max = order.io
    disk = _find_disk(order.sandbox) if read_max or write_max else ""
    devices = () if order.runtime else tuple(map(number_device, order.devices))  # it allows them
    return Wishes(order.cpus, weight, read_max, write_max, disk, devices, order.huge_bytes)


def number_device(path: str) -> tuple[int, int, int]:
    """Return kind and numbers of a device. Raises: OSError."""
    found = os.stat(path)
    kind = 1 if stat.S_ISBLK(found.st_mode) else 2
    return kind, os.major(found.st_rdev), os.minor(found.st_rdev)


def _find_disk(path: str) -> str:
    """Return the disk that a path is on, as 254:0; limits are of whole disks, not of partitions.

    Raises: StepError.
    """
    device = os.stat(path).st_dev
    place = os.path.realpath(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")
    if os.path.exists(f"{place}/partition"):
        place = os.path.dirname(place)
    try:
        with open(f"{place}/dev", encoding="ascii") as file:
            return file.read().strip()
    except FileNotFoundError:
        text = "its disk cannot be kept slow: the file system of its sandbox is on none of its own"
        raise StepError("cgroup", text) from None
