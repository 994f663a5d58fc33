"""Records a simulated cluster in which each scheduler of the installed release is in an update.

`surface/scheduler_json.txt` lists the JSON keys of the responses. `schedulers.tar.xz` contains:

    master/           the master's data directory, which holds the schedulers' stores
    cluster.msgpack   the time, and the tasks and volumes of each agent
    tables.msgpack    the rows of each store, by scheduler and table
    answers.json      the responses to `QUERIES`
"""

import asyncio
import json
import shutil
import sys
import tarfile
import tempfile
from pathlib import Path
from unittest import mock

import msgspec

from quorate.testing import simulate
from schedulers.sdk import store

from .schedulers.saved_cluster import save_cluster
from .schedulers.workloads import QUERIES, SETTLE_S, Workloads
from .surface.json_keys import common_keys
from .surface.manifest import write_manifest


def write_cluster(directory, seed):
    """Fill the directory, and return the JSON keys of all responses."""

    async def scenario(cluster):
        workloads = Workloads(cluster)
        creation = asyncio.ensure_future(workloads.create())
        # Each store gets a snapshot of its first workloads, and records of the later changes.
        with mock.patch.object(store, "SNAPSHOT_AFTER_RECORDS", 1):
            await asyncio.sleep(SETTLE_S - 1)
        await creation
        tables, answers = {}, {}
        for kind, client in workloads.clients.items():
            answers[kind] = {path: await client.call("GET", path) for path in QUERIES[kind]}
            stored = client.scheduler.store
            assert stored._snapshot_bytes, f"the store of {kind} has no snapshot"
            assert stored._journal_records, f"the store of {kind} has nothing but a snapshot"
            tables[kind] = {
                name: {key: msgspec.Raw(row) for key, row in rows.items()}
                for name, rows in stored._committed.items()
            }
        save_cluster(cluster, directory)
        (directory / "tables.msgpack").write_bytes(msgspec.msgpack.encode(tables))
        (directory / "answers.json").write_text(json.dumps(answers))
        return workloads.keys

    shutil.rmtree(directory / "master", ignore_errors=True)
    return simulate(scenario, agents=0, seed=seed)


def record(release):
    with tempfile.TemporaryDirectory() as name:
        runs = [write_cluster(Path(name), seed) for seed in (2, 1)]
        write_manifest(release / "surface/scheduler_json.txt", common_keys(runs))
        with tarfile.open(release / "schedulers.tar.xz", "w:xz") as tar:
            for path in sorted(Path(name).iterdir()):
                tar.add(path, path.name)


if __name__ == "__main__":
    with mock.patch("socket.gethostname", lambda: "node1"):  # A replica stores its host's name.
        record(Path(sys.argv[1]))
