"""`quorate apply` and `quorate plan` with mixed files, on a real master and a real agent."""

from pathlib import Path

import pytest
from typer.testing import CliRunner

from quorate.cli.root import app
from quorate.cli.target import CommandError
from tests.support.clusters import running_cluster, wait_for

GROUPS = ("service", "cron", "batch", "elastic")
MIXED = """\
id: web-$(var.stage)
command: echo "$PASSWORD $(cat secrets/db app.conf) $(wc -c < big)"; exec sleep 600
instances: $(var.count)
cpus: 0.1
mem: 32MiB
env: {PASSWORD: {secret: db}}
secrets: [db]
files:
  - {source: ./app.conf}
  - {path: big, source: big.bin}
---
name: dump
schedule: "0 3 1 1 *"
command: "true"
env: {PASSWORD: {secret: db}, OTHER: {secret: absent}}
---
kind: batch
command: test -s big.bin
cpus: 0.1
mem: 32
files: [{source: big.bin}]
"""
FAULTY = """\
name: valid
kind: batch
command: "true"
---
id: web
command: "true"
killSelection: NEWEST
mem: 12 apples
files: [{source: absent.conf}]
---
name: nightly
command: "true"
schedule: "0 3 * * *"
overlap: never
retries: -1
---
kind: batch
command: "true"
priority: 500
comand: x
---
kind: dask
name: Pool!
---
kind: job
---
kind: stateful
id: db
command: "true"
startOrder: random
"""
GROUP = """\
name: beside
command: "true"
schedule: "0 3 1 1 *"
---
id: shop
apps:
  - id: $(var.name)
    command: exec sleep 600
    cpus: 0.1
    mem: 32
    container: {volumes: [{containerPath: data, mode: RW, persistent: {size: 8}}]}
"""
OTHERS = """\
kind: stateful
id: store
command: exec sleep 600
instances: 0
cpus: 0.1
mem: $(var.mem)
secrets: [key]
container: {volumes: [{containerPath: data, mode: RW, persistent: {size: 8}}]}
---
kind: dask
name: pool
home: /absent
scaling: {max_nodes: $(var.mem)}
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(1, 1, tmp_path_factory.mktemp("apply")) as started:
        for group in GROUPS:  # No client can guess this default role.
            started.start(group, "serve", "--listen", "127.0.0.1:0", "--role", "shop")
        wait_for(lambda: len(started.ask("frameworks")) == len(GROUPS), "the schedulers")
        yield started


@pytest.fixture
def quorate(cluster, tmp_path, monkeypatch):
    """Run a command in this process, which saves its start-up, and return its output."""
    monkeypatch.chdir(tmp_path)

    def run(line, status=0, stdin=None):
        result = CliRunner().invoke(app, line.split(), input=stdin, env=cluster.environment())
        text = result.output
        if isinstance(result.exception, CommandError):
            text += str(result.exception)
        elif not isinstance(result.exception, SystemExit | None):
            raise result.exception
        assert result.exit_code == status, text
        return text

    return run


def test_all_problems_are_reported_and_nothing_changes(quorate):
    Path("a.yaml").write_text(FAULTY)
    before = quorate("batch list -o json")
    lines = quorate("apply a.yaml", status=1).splitlines()[1:]
    found = {int(each.split()[2].rstrip(":")): each for each in lines}
    assert list(found) == [7, 8, 9, 14, 15, 19, 20, 23, 25, 30], lines
    assert len(found) == len(lines)
    assert found[7].endswith("; use OLDEST_FIRST or YOUNGEST_FIRST")
    assert found[14].endswith("; use allow, queue, replace or skip")
    assert "absent.conf: No such file" in found[9] and "ordered or parallel" in found[30]
    assert quorate("batch list -o json") == before


def test_changed_files_and_secrets_show_in_the_plan_and_restart_the_service(quorate):
    def output_is(expected):
        return lambda: expected in quorate("service logs web-test")

    Path("deploy").mkdir()
    Path("deploy/a.yaml").write_text(MIXED)
    Path("deploy/app.conf").write_text("one")
    Path("deploy/big.bin").write_bytes(bytes(5000))
    Path("test.env").write_text("stage=test\ncount=5\n")
    file = "deploy/a.yaml --var-file test.env --var count=1"
    quorate("secret set db --role shop", stdin="first")
    planned = quorate(f"plan {file}")
    assert "start /web-test (instances: 0 -> 1)" in planned and "cron dump: create" in planned
    assert "the role shop has no secret absent" in planned and "no secret db" not in planned
    assert "web-test" not in quorate("service list") and "dump" not in quorate("cron list")

    assert "batch job 1 submitted" in quorate(f"apply {file}")
    wait_for(output_is("first firstone 5000"), "the first output")
    quorate("batch wait 1")
    quorate("cron pause dump")
    assert quorate(f"plan {file}").count("no changes") == 3
    again = quorate(f"apply {file}")
    assert "dump stays paused" in again and "job 1 was already submitted" in again
    assert "paused" in quorate("cron list")
    quorate("cron resume dump")

    quorate("secret set db --role shop", stdin="second")
    Path("deploy/app.conf").write_text("two")
    Path("deploy/big.bin").write_bytes(bytes(6000))
    planned = quorate(f"plan {file}")
    assert '/files(0)/content: "one" -> "two"' in planned and "/files(1)/digest" in planned
    assert planned.count("/env/PASSWORD/secretVersion") == 2 and "second" not in planned
    quorate(f"apply {file}")
    wait_for(output_is("second secondtwo 6000"), "the second output")
    quorate("service remove web-test --yes")


def test_deleting_a_volume_is_confirmed_before_any_change(quorate):
    Path("a.yaml").write_text(GROUP)
    quorate("apply a.yaml --var name=old")
    quorate("cron remove beside")
    assert "/shop/old with 1 volume" in quorate("apply a.yaml --var name=new", status=2)
    assert "beside" not in quorate("cron list") and "/shop/old" in quorate("service list")
    quorate("apply a.yaml --var name=new --yes")
    assert "/shop/old" not in quorate("service list")


def test_sets_and_clusters_show_their_changed_fields(quorate):
    Path("a.yaml").write_text(OTHERS)
    quorate("secret set key --role shop", stdin="first")
    assert quorate("plan a.yaml --var mem=32") == "stateful /store: create\nelastic pool: create\n"
    assert "pool" not in quorate("elastic list")
    quorate("apply a.yaml --var mem=32 --detach")
    quorate("secret set key --role shop", stdin="second")
    planned = quorate("plan a.yaml --var mem=48")
    assert "/scaling/max_nodes: 32 -> 48" in planned and "/files(0)/secretVersion" in planned
    cluster_only = OTHERS.partition("---\n")[2]
    assert "pool updated" in quorate("elastic apply - --var mem=48 --wait 0", stdin=cluster_only)
