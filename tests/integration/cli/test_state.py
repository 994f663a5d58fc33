"""`quorate state` and the page about keeping state, against a real master."""

import asyncio
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from protocol.credentials import load_credentials
from schedulers import Framework
from tests.support.clusters import Cluster, running_cluster, wait_for

PAGE = Path(__file__).parents[3] / "docs" / "frameworks" / "state.md"
BYTES_MAX = 64 << 10  # that a principal may keep


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    directory, settings = tmp_path_factory.mktemp("cluster"), (f"principal_bytes_max={BYTES_MAX}",)
    with running_cluster(1, 0, directory, settings) as cluster:
        yield cluster


def state(cluster: Cluster, *words: str) -> str:
    told = cluster.quorate("state", *words)
    assert (told.returncode, told.stderr) == (0, "")
    return told.stdout


def refused(cluster: Cluster, *words: str) -> str:
    told = cluster.quorate("state", *words)
    assert (told.returncode, told.stdout, len(told.stderr.splitlines())) == (1, "", 1)
    return told.stderr


def test_value_is_put_got_listed_and_deleted(cluster: Cluster) -> None:
    assert state(cluster, "put", "shop", "a/1", "apples", "--if-version", "0") == "1\n"
    assert state(cluster, "put", "shop", "b/1", "pears") == "2\n"
    assert state(cluster, "get", "shop", "a/1", "b/1") == "apples\npears\n"
    found = json.loads(state(cluster, "get", "shop", "a/1", "-o", "json"))
    assert found == {"key": "a/1", "value": "apples", "version": 1}
    assert state(cluster, "list", "shop", "a/") == "a/1\n"
    assert state(cluster, "delete", "shop", "a/1", "--if-version", "1") == ""
    assert state(cluster, "list", "shop") == "b/1\n"
    assert state(cluster, "remove", "shop", "--yes") == ""
    assert state(cluster, "list", "shop") == ""


def test_refusals_are_one_line_that_names_the_thing(cluster: Cluster) -> None:
    state(cluster, "put", "other", "k", "v")
    assert "no key nothing in space other" in refused(cluster, "get", "other", "nothing")
    told = refused(cluster, "put", "other", "k", "w", "--if-version", "0")
    assert "CONFLICT: k has version" in told
    told = refused(cluster, "put", "other", "k", "v" * BYTES_MAX)
    assert re.search(rf"in all spaces would have \d+ bytes; the limit is {BYTES_MAX}: ", told)
    assert "there is no space 'none'" in refused(cluster, "remove", "none", "--yes")
    read = cluster.quorate("journal", "read", "other", "nothing")
    assert (read.returncode, read.stdout) == (1, "")
    assert read.stderr == "quorate: no journal nothing in space other\n"
    principal = refused(cluster, "list", "other", "--principal", "operator")
    assert "may not act as framework" in principal


def test_watch_ends_when_nobody_reads_on(cluster: Cluster) -> None:
    state(cluster, "put", "watched", "k", "v")
    watching = cluster.start("state", "watch", "watched", "--after", "0")
    assert watching.stdout
    assert '"k"' in watching.stdout.readline()
    watching.stdout.close()
    wait_for(lambda: watching.poll() is not None, "its end")


def test_lease_has_one_holder_and_fences_who_had_it_before(cluster: Cluster) -> None:
    token = state(cluster, "acquire", "led", "leader", "--holder", "one", "--ttl", "3600").strip()
    assert "HELD: lease leader is held by one" in refused(cluster, "acquire", "led", "leader")
    held = f"leader:{token}"
    assert state(cluster, "renew", "led", held) == ""
    assert state(cluster, "put", "led", "k", "early", "--held", held)
    assert state(cluster, "release", "led", held) == ""
    assert "FENCED: lease leader" in refused(cluster, "put", "led", "k", "late", "--held", held)
    epoch = cluster.quorate("journal", "claim", "led", "events").stdout.strip()
    append = ("append", "led", "events", "late", "--epoch", epoch, "--held", held)
    assert "FENCED: lease leader" in cluster.quorate("journal", *append).stderr


def test_many_keys_are_changed_at_once_or_none(cluster: Cluster, tmp_path: Path) -> None:
    lines = tmp_path / "lines"
    lines.write_text('{"key": "a", "value": "1", "version": 0}\n{"key": "b", "value": "2"}')
    version = state(cluster, "transact", "many", str(lines)).strip()
    assert state(cluster, "get", "many", "a", "b") == "1\n2\n"
    told = refused(cluster, "transact", "many", str(lines))
    assert f"CONFLICT: a has version {version}, not 0" in told


def test_example_of_the_page_works(cluster: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    code, _, notes = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    names: dict[str, Any] = {}
    for part in (code, notes):
        exec(compile(part, str(PAGE), "exec"), names)
    target = cluster.embedded.target
    secrets = load_credentials(target.credentials)
    framework = Framework("page", ",".join(target.masters), credentials=secrets)
    first = asyncio.run(names["main"](framework, "one"))
    assert asyncio.run(names["main"](framework, "two")) > first
    assert "['farewell']" in capsys.readouterr().out
    for _ in range(2):
        assert asyncio.run(names["record"](framework, b"one", b"two")) == [b"one", b"two"]
