"""Masters whose data files were damaged: filled by the others, or refused where nobody could."""

import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from protocol.messages.operator import (
    AddMaster,
    Done,
    ListRoles,
    MasterView,
    OperatorMessage,
    RemoveMaster,
    SetWeight,
    TransferLeadership,
)
from protocol.support.library_logging import silence_logging
from quorate.cli.client import ask, fetch_list
from quorate.cli.commands.log.compact import compact_masters
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import Child, free_ports
from rlog.storage.integrity.quarantine import QUARANTINE_PREFIX
from tests.faults.harness.cluster import (
    IS_WHOLE,
    find_leader,
    play,
    see_masters,
    staged,
    until,
    until_answered,
)
from tests.faults.harness.disks import fill, small_disk
from tests.unit.rlog.storage.test_quarantine import TRIO, refused, write_log
from tests.unit.rlog.storage.test_quarantine import damage as damage_log

ROLE = "kept-by-every-master"  # long enough to be found in a file
SET_ASIDE = "the data file is damaged and was quarantined; recovering from the other members"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedCluster]:
    silence_logging()
    with staged(tmp_path_factory.mktemp("repair"), agents=0) as started:
        play(do(started, SetWeight(role=ROLE, weight_milli=3000)))
        play(until_all_hold_all(started))
        yield started


async def do(cluster: EmbeddedCluster, request: OperatorMessage) -> None:
    """Have something done, whoever leads by then."""

    async def is_done() -> bool:
        return await ask(cluster.target, request, Done) is not None

    await until_answered(is_done, str(request))


async def until_all_hold_all(cluster: EmbeddedCluster) -> None:
    async def are_equal() -> bool:
        views = (await see_masters(cluster)).values()
        return len({view.applied for view in views}) == 1

    await until_answered(are_equal, "all masters hold the same")


async def until_says(master: Child, text: str) -> None:
    await until(lambda: text in master.tail(10_000), f"{master.name} says {text!r}")


async def until_remembered(cluster: EmbeddedCluster) -> None:
    """Return once the leader says that it knows the role."""

    async def is_known() -> bool:
        roles = await fetch_list(cluster.target, ListRoles())
        weights = {role.role: role.weight_milli for role in roles}
        assert weights[ROLE] == 3000
        return True

    await until_answered(is_known, "a leader tells its roles")


def restart(master: Child) -> None:
    """Start a master again, with nothing in its log of what it said before."""
    master.log.unlink()
    master.start()


def data_of(cluster: EmbeddedCluster, master: Child) -> Path:
    return cluster.directory / master.name / "data.mdb"


def damage(path: Path) -> None:
    """Flip a bit of every copy of what a file holds of the role, where it lies."""
    with path.open("r+b") as file:
        places = [found.start() for found in re.finditer(ROLE.encode(), file.read())]
        assert places
        for place in places:
            file.seek(place)
            file.write(bytes((ord(ROLE[0]) ^ 1,)))


def count_kept(cluster: EmbeddedCluster, master: Child) -> int:
    return len(list(data_of(cluster, master).parent.glob(f"{QUARANTINE_PREFIX}*")))


def test_damaged_master_is_filled_by_the_others(cluster: EmbeddedCluster) -> None:
    async def scene() -> None:
        place = (await find_leader(cluster) + 1) % 3
        master = cluster.masters[place]
        master.kill()
        damage(data_of(cluster, master))
        await do(cluster, SetWeight(role="set-meanwhile", weight_milli=2000))
        restart(master)
        await until_says(master, SET_ASIDE)
        await until_says(master, IS_WHOLE)
        assert count_kept(cluster, master) == 1
        await do(cluster, TransferLeadership(address=cluster.addresses[place]))
        await until_remembered(cluster)
        views = await see_masters(cluster)
        assert len({view.cluster_id for view in views.values()}) == 1

    play(scene())


def test_damage_that_is_met_at_work_is_repaired_by_the_same_process(
    cluster: EmbeddedCluster,
) -> None:
    compact_masters(cluster.target, "")

    async def scene(newcomer: Child, address: str) -> None:
        master = cluster.masters[await find_leader(cluster)]
        pid = master.pid
        damage(data_of(cluster, master))
        newcomer.start()
        await until_says(newcomer, "is not part of a cluster yet")
        await do(cluster, AddMaster(address=address))  # it must be sent the snapshot
        await until_says(master, "the log has failed and stops")
        await until_says(master, SET_ASIDE)
        await until_says(master, IS_WHOLE)
        assert (master.pid, master.exit_code) == (pid, None)
        await until_says(newcomer, IS_WHOLE)
        await until_remembered(cluster)
        await do(cluster, RemoveMaster(address=address))

    newcomer, address = make_newcomer(cluster)
    try:
        play(scene(newcomer, address))
    finally:
        newcomer.kill()


def make_newcomer(cluster: EmbeddedCluster) -> tuple[Child, str]:
    address = f"127.0.0.1:{free_ports(1)[0]}"
    words = [
        *("--listen", address, "--join", ",".join(cluster.addresses)),
        *("--data-dir", str(cluster.directory / "newcomer")),
        *("--credentials", cluster.target.credentials),
    ]
    return Child("newcomer", "master", words, cluster.directory / "newcomer.log"), address


@pytest.mark.long
def test_two_damaged_of_three_elect_nobody_and_lose_nothing(cluster: EmbeddedCluster) -> None:
    async def scene() -> None:
        await until_all_hold_all(cluster)
        cluster_id = next(iter((await see_masters(cluster)).values())).cluster_id
        whole, *damaged = cluster.masters
        for master in cluster.masters:
            master.kill()
        kept = {master: count_kept(cluster, master) for master in damaged}
        sound = {master: data_of(cluster, master).read_bytes() for master in damaged}
        for master in damaged:
            damage(data_of(cluster, master))
        for master in cluster.masters:
            restart(master)
        for master in damaged:
            await until_says(master, SET_ASIDE)
            await until_says(master, "this master does not vote until")
            await until(partial(has_links, master), "links to both")
        for view in (await until_all_answer(cluster)).values():
            assert view.role != "leader"
            assert view.cluster_id in ("", cluster_id)
        for master in cluster.masters:
            assert "this master is the leader" not in master.tail(10_000)
            master.kill()
        for master in damaged:
            assert count_kept(cluster, master) == kept[master] + 1
            data_of(cluster, master).write_bytes(sound[master])
        for master in cluster.masters:
            restart(master)
        await until_remembered(cluster)
        await until_says(whole, "master started")

    play(scene())


def has_links(master: Child) -> bool:
    return master.tail(10_000).count("connection opened") >= 2


async def until_all_answer(cluster: EmbeddedCluster) -> dict[str, MasterView]:
    found: dict[str, MasterView] = {}

    async def do_answer() -> bool:
        found.update(await see_masters(cluster))
        return all(found[address].is_reachable for address in cluster.addresses)

    await until_answered(do_answer, "all masters answer")
    return found


def test_full_disk_keeps_the_damaged_file_where_it_is(tmp_path: Path) -> None:
    with small_disk(tmp_path / "disk", 2) as disk:
        directory = write_log(disk / "log", *TRIO)
        damage_log(directory)
        fill(disk / "rest")
        assert "bytes of disk space, but only 0 are free" in refused(directory)


def test_lone_damaged_master_refuses_and_changes_nothing(tmp_path: Path) -> None:
    async def scene(cluster: EmbeddedCluster) -> None:
        await do(cluster, SetWeight(role=ROLE, weight_milli=3000))
        (master,) = cluster.masters
        master.kill()
        damage(data_of(cluster, master))
        before = data_of(cluster, master).read_bytes()
        restart(master)
        await until(lambda: master.exit_code is not None, "the master ends")
        assert master.exit_code == 1
        (line,) = [each for each in master.tail().splitlines() if "quorate master:" in each]
        assert "; not repaired: the other voters do not form a quorum" in line
        assert line.endswith("a single-member log must be restored from a backup")
        assert data_of(cluster, master).read_bytes() == before

    with staged(tmp_path / "cluster", masters=1, agents=0) as cluster:
        play(scene(cluster))
