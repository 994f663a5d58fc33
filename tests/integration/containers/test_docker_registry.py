"""Images of umoci and skopeo are pulled from docker-registry: plain, TLS and with a login."""

import json
import os
import stat
from dataclasses import replace

import pytest

from agent.fetcher.http_policy import HttpPolicy
from agent.fetcher.transfer import Transfer
from agent.images.merged import MergedLayers
from agent.images.puller import ImageRules, Puller
from agent.images.runtime_config import read_in
from agent.images.store import ImageStore
from tests.support.containers import needs_root
from tests.support.docker_registry import docker_registry, run_tool
from tests.support.http_servers import make_certificates
from tests.support.images import LOGIN
from tests.unit.agent.fetcher.test_fetcher import rules_of

pytestmark = needs_root
COPY = ("skopeo", "--insecure-policy", "copy")


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """A directory with an OCI layout, and a registry's storage with the image in two formats."""
    directory = tmp_path_factory.mktemp("built")
    (directory / "base/data").mkdir(parents=True)
    (directory / "base/data").chmod(0o1777)
    (directory / "base/old").write_text("old")
    (directory / "file").write_text("content")
    image = ("--image", "layout:1")
    for arguments in (
        ("init", "--layout", "layout"),
        ("new", *image),
        ("insert", *image, "base", "/"),
        ("insert", *image, "file", "/data/file"),  # The layer has no entry for /data.
        ("insert", *image, "--whiteout", "/old"),
        ("insert", *image, "file", "/data/file"),
        ("config", *image, "--config.cmd", "/app", "--config.stopsignal", "SIGQUIT"),
    ):
        run_tool(directory, "umoci", *arguments)
    formats = {"oci": (), "v2s2": ("--format=v2s2",)}
    with docker_registry(directory / "registry", directory / "storage") as host:
        for tag, options in formats.items():
            target = f"docker://{host}/team/app:{tag}"
            run_tool(directory, *COPY, "--dest-tls-verify=false", *options, "oci:layout:1", target)
    make_certificates(directory / "certificates")
    return directory


@pytest.fixture
def pull(tmp_path):
    """Pull an image into one store, and check its content."""
    store = ImageStore(tmp_path / "images", tmp_path / "roots")
    store.open()

    def pull_and_check(name, ca_files=(), logins=""):
        fetch = replace(rules_of(store.layers), web=HttpPolicy(ca_files=ca_files))
        image = Puller(store, ImageRules(fetch, "unused", logins), None, Transfer(1 << 20)).pull(
            name
        )
        layers = [str(store.layers / each) for each in reversed(image.layers)]
        assert (read_in(layers, "/data/file"), read_in(layers, "/old")) == (b"content", b"")
        assert stat.S_IMODE(os.stat(MergedLayers(layers).find(("data",))).st_mode) == 0o1777
        assert (image.runtime.cmd, image.runtime.stop_signal) == (("/app",), "SIGQUIT")

    return pull_and_check


def test_plain_registry_sees_one_pull_for_many_starts(built, pull, tmp_path):
    with docker_registry(tmp_path / "registry", built / "storage") as host:
        for tag in ("oci", "v2s2") * 3:
            pull(f"{host}/team/app:{tag}")
        with pytest.raises(ValueError, match="has no such image"):
            pull(f"{host}/team/app:missing")
    log = (tmp_path / "registry/log").read_text()
    assert log.count('"GET /v2/team/app/manifests/oci ') == 1
    assert log.count('"HEAD /v2/team/app/manifests/oci ') == 3


def test_tls_registry_on_loopback_needs_its_ca(built, pull, tmp_path, monkeypatch):
    ca_file = built / "certificates/ca.crt"
    with docker_registry(tmp_path / "registry", built / "storage", ca_file.parent) as host:
        with pytest.raises(ValueError, match="set fetch_ca_file"):
            pull(f"{host}/team/app:oci")
        pull(f"{host}/team/app:oci", (str(ca_file),))
        monkeypatch.setattr("agent.images.registry.CA_DIRECTORIES", (str(tmp_path),))
        (tmp_path / host).mkdir()
        (tmp_path / host / "ca.crt").write_bytes(ca_file.read_bytes())
        pull(f"{host}/team/app:v2s2")


def test_registry_accepts_the_login_file_of_skopeo(built, pull, tmp_path):
    certificates, logins = built / "certificates", tmp_path / "auth.json"
    ca_files, (user, password) = (f"{certificates}/ca.crt",), LOGIN.split(":")
    with docker_registry(
        tmp_path / "registry", built / "storage", certificates, needs_login=True
    ) as host:
        name = f"{host}/team/app:oci"
        with pytest.raises(ValueError, match="add a login to the agent's image_logins"):
            pull(name, ca_files)
        options = ("--tls-verify=false", "--authfile", logins, "-u", user, "-p", password)
        run_tool(tmp_path, "skopeo", "login", *options, host)
        pull(name, ca_files, str(logins))
        logins.write_text(json.dumps({"auths": {host: {"username": user, "password": "wrong"}}}))
        with pytest.raises(ValueError, match="check its login"):
            pull(name, ca_files, str(logins))


@pytest.mark.parametrize(
    ("target", "name", "options"),
    [
        ("oci:{}:1", "oci:{}:1", ("--dest-compress-format=zstd",)),
        ("oci-archive:{}", "{}", ()),
        ("docker-archive:{}:app:1", "{}", ()),
    ],
)
def test_files_that_skopeo_writes(built, pull, tmp_path, target, name, options):
    run_tool(built, *COPY, *options, "oci:layout:1", target.format(tmp_path / "image"))
    pull(name.format(tmp_path / "image"))
