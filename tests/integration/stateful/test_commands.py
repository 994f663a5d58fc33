"""`quorate stateful` on a real cluster, with the set from the manual."""

import re

import httpx
import pytest

from tests.integration.stateful.harness import ROOT, stateful_cluster

MANUAL = (ROOT / "docs/guide/stateful-sets.md").read_text()
STORE = re.search(r"```yaml\n(.*?)```", MANUAL, re.DOTALL)[1] + "minReadySeconds: 0\n"


@pytest.fixture(scope="module")
def sets(tmp_path_factory):
    with stateful_cluster(tmp_path_factory.mktemp("sets"), agents=1) as running:
        yield running


def write(directory, text):
    (directory / "store.yaml").write_text(text)
    return directory / "store.yaml"


def test_bad_definition_is_refused_with_its_file_line_and_field(sets, tmp_path):
    path = write(tmp_path, STORE.replace("quorum: 2", "quorum: 3"))
    assert f"{path} line 3: /quorum: with 3 members" in sets.do("apply", path, status=1)
    assert sets.do("list", "-o", "name") == ""


@pytest.mark.long
def test_set_is_created_maintained_and_removed(sets, tmp_path):
    path = write(tmp_path, STORE + "maxLaunchDelaySeconds: 1\n")
    assert "is valid" in sets.do("apply", path, "--dry-run")
    assert "/store: 3/3 up to date, 3 ready" in sets.do("apply", path)
    addresses = sets.addresses("store", "http")
    for index, address in enumerate(addresses.split(",")):
        page = httpx.get(f"http://{address}/", trust_env=False, timeout=60).text
        assert page == f"store-{index} of {addresses}\n"
        assert f"store-{index} listens on {address}" in sets.do(
            "run", "store", "identify", "--member", index
        )
    assert "GET /" in sets.do("logs", "store", "--stderr")
    assert re.search(r"store-2 +ready +yes", sets.do("status", "store"))
    sets.do("replace", "store", 1, "--yes")
    assert sets.addresses("store", "http") == addresses

    broken = write(tmp_path, path.read_text().replace("exec python3", "exec absent"))
    assert "continues if store-2 becomes ready" in sets.do("apply", broken, status=1)
    assert re.search(r"/store +stalled +2/3", sets.do("list"))
    assert "/store: removed" in sets.do("remove", "store", "--yes")
