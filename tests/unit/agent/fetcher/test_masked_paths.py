"""The agent reads no path for a task that is masked in the task's container."""

import os
import tarfile
from dataclasses import replace

import pytest

from agent.fetcher.fetcher import Fetcher, FetchFailed
from agent.fetcher.masked_paths import MaskedPaths
from agent.fetcher.transfer import Transfer
from agent.images.puller import ImageRules, Puller
from agent.images.store import ImageStore
from protocol.messages.values import HostPath, Uri
from tests.support.http_servers import redirecting, web
from tests.unit.agent.fetcher.test_fetcher import fetch, rules_of

MASKED = "holds secrets and is masked in tasks"


@pytest.fixture
def secrets(tmp_path):
    directory = tmp_path / "secrets"
    (directory / "data").mkdir(parents=True)
    (directory / "data/password").write_text("only-for-data")
    with tarfile.open(directory / "data/keys.tar", "w") as archive:
        archive.add(directory / "data/password", "password")
    (tmp_path / "link").symlink_to(directory / "data")
    (tmp_path / "secrets-public").write_text("public")
    return directory


@pytest.fixture
def rules(secrets, sandbox):
    masked = MaskedPaths(secrets=lambda: (str(secrets),))
    return replace(rules_of(sandbox, schemes=("local",)), masked=masked)


@pytest.mark.parametrize(
    "form",
    [
        "{top}/secrets/data/password",
        "{top}/secrets/data/absent",
        "file://{top}/%73ecrets/data/password",
        "file://localhost{top}/secrets/data/password",
        "/{top}/link/password",
        "{top}/link/../data/password",
        "/proc/self/root{top}/secrets/data/password",
    ],
)
def test_secret_is_refused_by_every_path(form, tmp_path, sandbox, rules):
    with pytest.raises(FetchFailed, match=MASKED):
        fetch(sandbox, Uri(form.format(top=tmp_path), filename="got"), rules=rules)
    assert not (sandbox / "got").read_text()


def test_file_beside_a_masked_directory_is_fetched(tmp_path, sandbox, rules):
    fetch(sandbox, Uri(f"{tmp_path}/secrets-public"), rules=rules)
    assert (sandbox / "secrets-public").read_text() == "public"


@pytest.mark.parametrize("is_shared", [False, True])
def test_masked_archive_is_neither_extracted_nor_shared(is_shared, secrets, sandbox, rules):
    uri = Uri(f"{secrets}/data/keys.tar", extract=True, is_shared=is_shared)
    fetcher = Fetcher(str(sandbox), None, rules, Transfer(1 << 20), None)
    with pytest.raises(FetchFailed, match=MASKED):
        fetcher.fetch((uri,), lambda key, unpack: pytest.fail("the archive was shared"))


def test_redirect_and_fsspec_reach_no_local_file(secrets, sandbox, rules):
    with pytest.raises(FetchFailed, match=MASKED):
        fetch(sandbox, Uri(f"local://{secrets}/data/password"), rules=rules)
    with (
        web(redirecting(f"file://{secrets}/data/password")) as url,
        pytest.raises(FetchFailed, match="http"),
    ):
        fetch(sandbox, Uri(f"{url}/password"), rules=rules)
    assert not (sandbox / "password").read_text()


def test_files_of_other_processes_are_refused(tmp_path, sandbox):
    with pytest.raises(FetchFailed, match="belongs to a process outside the task"):
        fetch(sandbox, Uri(f"/proc/{os.getpid()}/environ"))
    with (tmp_path / "private").open("w") as private:
        (tmp_path / "private").unlink()
        with pytest.raises(FetchFailed, match="private to another process"):
            fetch(sandbox, Uri(f"/proc/self/fd/{private.fileno()}"))


@pytest.mark.parametrize(
    "form", ["dir:{top}/secrets/data", "dir:{top}", "oci:{top}/link", "{top}/link/keys.tar"]
)
def test_local_image_is_refused(form, tmp_path, rules):
    store = ImageStore(tmp_path / "images", tmp_path / "roots")
    puller = Puller(store, ImageRules(rules, ""), None, Transfer(1 << 20))
    with pytest.raises((ValueError, PermissionError), match="masked in tasks"):
        puller.pull(form.format(top=tmp_path))


def test_host_path_is_refused_where_the_container_could_not_mask_it():
    masked, sandbox = MaskedPaths(secrets=lambda: ("/srv/lib",)), "/var/lib/agent/sandbox"
    masked.check_host_paths([HostPath("/srv"), HostPath("/srv/lib/data", "/mnt")], sandbox)
    for mount in (HostPath("/srv/lib/data", "/var"), HostPath("/srv", "/var")):
        with pytest.raises(ValueError, match=MASKED):
            masked.check_host_paths([mount], sandbox)
