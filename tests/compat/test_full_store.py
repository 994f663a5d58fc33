"""A space that release 0.2.0 has filled recovers, and that release never reads half a store."""

import subprocess

import pytest

from quorate.cli.dev.processes import free_ports

from .conftest import REPOSITORY
from .deployment import Deployment

pytestmark = pytest.mark.long

COMMIT = "3f5279cf"  # release 0.2.0
SCHEDULER = """
import asyncio, os, sys
from quorate import DeclarativeScheduler, Framework, run_replica

class Hoard(DeclarativeScheduler):
    async def run(self):
        rows, wanted = self.store.table("rows", bytes), int(sys.argv[1])
        print("found", len(rows))
        while len(rows) != wanted:
            if len(rows) < wanted:
                rows[str(len(rows))] = os.urandom(200_000)
            else:
                del rows[str(len(rows) - 1)]
            await self.store.flush()
            print("stored", len(rows))
        await asyncio.sleep(2)
        os._exit(0)

asyncio.run(run_replica(Framework.from_environment("hoard"), Hoard))
"""
OBJECTS = """
import asyncio, os, sys
from pysyncobj.batteries import ReplDict
from quorate import Framework, ObjectReplica, StateClient

async def main():
    rows, wanted = ReplDict(), int(sys.argv[1])
    async with StateClient(Framework.from_environment("hoard"), "objects") as client:
        async with ObjectReplica(client, "rows", {"rows": rows}) as replica:
            print("found", len(rows))
            while len(rows) != wanted:
                if len(rows) < wanted:
                    await replica.call(rows.set, len(rows), os.urandom(100_000))
                else:
                    await replica.call(rows.pop, len(rows) - 1)
                print("stored", len(rows))

asyncio.run(main())
"""


@pytest.fixture(scope="module")
def old_source(tmp_path_factory):
    done = subprocess.run(["git", "-C", REPOSITORY, "archive", COMMIT], capture_output=True)
    if done.returncode:
        pytest.skip(f"commit {COMMIT} is not available: this needs a full git clone")
    directory = tmp_path_factory.mktemp("release")
    subprocess.run(["tar", "-x", "-C", directory], input=done.stdout, check=True)
    return {"PYTHONPATH": str(directory)}


@pytest.fixture
def deployment(tmp_path):
    with Deployment(tmp_path) as started:
        started.environment["QUORATE_MASTERS"] = f"127.0.0.1:{free_ports(1)[0]}"
        yield started


def start_master(deployment, **variables):
    address = deployment.environment["QUORATE_MASTERS"]
    flags = ("--listen", address, "--data-dir", "hoard", "--credentials", "credentials")
    return deployment.start("master", "-m", "master", *flags, **variables)


def run(deployment, program, wanted, **variables):
    """Return the exit status, and the numbers of rows that were found and last confirmed."""
    status = deployment.start("program", "-c", program, str(wanted), **variables).wait(120)
    lines = [line.split() for line in deployment.output("program").splitlines()]
    counts = [int(each[1]) for each in lines if each[:1] in (["found"], ["stored"])]
    return status, counts[:1] + counts[-1:]


@pytest.mark.parametrize("program", [SCHEDULER, OBJECTS], ids=["scheduler", "objects"])
def test_full_space_recovers_after_the_upgrade(deployment, old_source, program):
    master = start_master(deployment, **old_source)
    status, (_, count) = run(deployment, program, 1000, **old_source)
    assert status == 1 and "the limit is 16777216" in deployment.output("program")
    master.terminate()
    master.wait()
    start_master(deployment)
    assert run(deployment, program, 2) == (0, [count, 2])
    assert run(deployment, program, 5) == (0, [2, 5])
    assert run(deployment, program, 6, **old_source) == (0, [5, 6])


def test_old_replica_stops_at_a_large_store_and_reads_it_once_it_is_small(deployment, old_source):
    start_master(deployment)
    assert run(deployment, SCHEDULER, 100) == (0, [0, 100])
    assert run(deployment, SCHEDULER, 100, **old_source) == (1, [])
    assert run(deployment, SCHEDULER, 3) == (0, [100, 3])
    assert run(deployment, SCHEDULER, 3, **old_source) == (0, [3, 3])


def test_new_scheduler_keeps_within_the_space_of_old_masters(deployment, old_source):
    start_master(deployment, **old_source)
    assert run(deployment, SCHEDULER, 1000) == (1, [0, 31])
    assert "upgrade the masters" in deployment.output("program")
    assert run(deployment, SCHEDULER, 1) == (0, [31, 1])
