"""Images come from everywhere, whole, and only what is missing."""

import hashlib
import json
import os
import shutil
import tarfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from http.server import SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from agent.fetcher.extract.tar import BadArchive
from agent.fetcher.masked_paths import MaskedPaths
from agent.fetcher.transfer import Transfer
from agent.images.puller import ImageRules, Puller
from agent.images.store import Image, ImageGoneError, ImageStore
from tests.support.http_servers import QuietHandler, answering, web
from tests.support.images import LOGIN, build, pack, registry_of
from tests.unit.agent.fetcher.test_fetcher import rules_of

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="images need root")
END_S_MAX = 60.0
QUICK_S = 20.0  # only ever spent by a test that fails
BASE = {"etc/os": b"base"}


@pytest.fixture
def layout(tmp_path: Path) -> Path:
    """An image with two layers, and another one that shares the lower."""
    directory = tmp_path / "layout"
    directory.mkdir()
    build(directory, [BASE, {"app": b"1"}], "1", Entrypoint=["/app"], Env=["A=b"], User="web")
    build(directory, [BASE, {"app": b"2"}], "2")
    return directory


def pull(store: ImageStore, name: str, logins: str = "", registry: str = "docker.io") -> Image:
    rules = ImageRules(rules_of(store.layers.parent), registry, logins)
    return Puller(store, rules, None, Transfer(1 << 20)).pull(name)


def read(store: ImageStore, image: Image) -> list[bytes]:
    return [
        next(p for p in (store.layers / n).rglob("*") if p.is_file()).read_bytes()
        for n in image.layers
    ]


def test_image_of_a_layout_knows_how_it_is_run(store: ImageStore, layout: Path) -> None:
    image = pull(store, f"oci:{layout}:1")
    assert read(store, image) == [b"base", b"1"]
    assert image.runtime.entrypoint == ("/app",)
    assert (image.runtime.env, image.runtime.user) == (("A=b",), "web")


def test_layers_are_shared(store: ImageStore, layout: Path) -> None:
    images = [pull(store, f"layout:{tag}", registry=f"oci:{layout.parent}") for tag in "12"]
    assert images[0].layers[0] == images[1].layers[0]
    assert len(os.listdir(store.layers)) == 3


def test_layout_is_served_by_any_web_server(store: ImageStore, layout: Path) -> None:
    with web(layout.parent) as address:
        assert read(store, pull(store, f"oci:{address}/layout:2")) == [b"base", b"2"]


def test_registry_gives_only_what_is_missing_to_who_logs_in(
    tmp_path: Path, store: ImageStore, layout: Path
) -> None:
    logins = tmp_path / "logins"
    kind = registry_of(layout)
    with web(tmp_path, kind) as address:
        host = address.removeprefix("http://")
        user, secret = LOGIN.split(":")
        logins.write_text(json.dumps({"auths": {host: {"username": user, "password": secret}}}))
        logins.chmod(0o600)
        with pytest.raises(ValueError, match="no such image, or denies access"):
            pull(store, f"{host}/team/app:1")
        assert read(store, pull(store, f"{host}/team/app:1", str(logins))) == [b"base", b"1"]
        before = len(kind.requests)
        pull(store, f"{host}/team/app:1", str(logins))
        assert kind.requests[before:] == [
            ("HEAD", "manifests"),
            ("GET", "token"),
            ("HEAD", "manifests"),
        ]
        with pytest.raises(ValueError, match="no such image"):
            pull(store, f"{host}/team/app:3", str(logins))


@pytest.mark.parametrize("said", [b"[]", b'{"token": 1}', b'{"a": ' + b"[" * 100_000, b"\xff"])
def test_registry_that_says_nonsense_is_refused(store: ImageStore, said: bytes) -> None:
    def answer(handler: QuietHandler) -> None:
        is_manifest = handler.path.startswith("/v2")
        handler.send_response(401 if is_manifest else 200)
        realm = f'Bearer realm="http://{handler.headers["Host"]}/token"'
        handler.send_header("WWW-Authenticate", realm)
        handler.end_headers()
        handler.wfile.write(b"" if is_manifest else said)

    with web(store.layers, answering(answer)) as address:
        name = f"{address.removeprefix('http://')}/team/app:1"
        with pytest.raises(ValueError, match="the token cannot be read"):
            pull(store, name)


def test_image_by_digest_needs_nobody_once_it_is_here(store: ImageStore, layout: Path) -> None:
    digest = build(layout, [{"x": b"3"}], "3")
    image = pull(store, f"oci:{layout}@{digest}")
    (layout / "index.json").unlink()
    (layout / "blobs").rename(layout / "away")
    assert pull(store, f"oci:{layout}@{digest}") == image


def test_layer_that_an_operator_removed_is_brought_anew(store: ImageStore, layout: Path) -> None:
    digest = build(layout, [BASE, {"x": b"3"}], "3")
    image = pull(store, f"oci:{layout}@{digest}")
    shutil.rmtree(store.layers / image.layers[0])
    assert read(store, pull(store, f"oci:{layout}@{digest}")) == [b"base", b"3"]


def test_blob_that_is_not_what_its_digest_says_is_refused(store: ImageStore, layout: Path) -> None:
    for blob in (layout / "blobs/sha256").iterdir():
        if blob.read_bytes().startswith(b"\x1f\x8b"):
            blob.write_bytes(blob.read_bytes() + b"\0")
    with pytest.raises(ValueError, match="the content is sha256:"):
        pull(store, f"oci:{layout}:1")
    assert os.listdir(store.layers) == []


@pytest.mark.parametrize("is_saved", [True, False])
def test_archive_of_images_is_one(
    tmp_path: Path, store: ImageStore, layout: Path, is_saved: bool
) -> None:
    if is_saved:  # as `podman save` writes it: plain names in a list of images
        manifest = json.loads(
            (layout / "blobs" / build(layout, [BASE], "9").replace(":", "/")).read_text()
        )
        paths = [f"blobs/{manifest[key]['digest'].replace(':', '/')}" for key in ("config",)]
        layers = [f"blobs/{each['digest'].replace(':', '/')}" for each in manifest["layers"]]
        saved = [{"Config": paths[0], "RepoTags": ["app:9"], "Layers": layers}]
        (layout / "index.json").unlink()
        (layout / "manifest.json").write_text(json.dumps(saved))
    else:
        (layout / "index.json").unlink()
        build(layout, [BASE], "only")
    with tarfile.open(tmp_path / "image.tar", "w") as tar:
        tar.add(layout, ".")
    assert read(store, pull(store, str(tmp_path / "image.tar"))) == [b"base"]


def test_archive_of_plain_files_is_a_root(tmp_path: Path, store: ImageStore) -> None:
    (tmp_path / "os").write_text("plain")
    with tarfile.open(tmp_path / "root.tar.gz", "w:gz") as tar:
        tar.add(tmp_path / "os", "etc/os")
    with web(tmp_path) as address:
        assert read(store, pull(store, f"{address}/root.tar.gz")) == [b"plain"]
    assert read(store, pull(store, str(tmp_path / "root.tar.gz"))) == [b"plain"]
    assert QuietHandler.answers == [200]


def test_server_that_hangs_keeps_nobody_from_the_same_layer_elsewhere(
    store: ImageStore, layout: Path
) -> None:
    asked, goes_on = threading.Event(), threading.Event()
    base = hashlib.sha256(pack(BASE)).hexdigest()

    def answer(handler: QuietHandler) -> None:
        if handler.path.endswith(base):
            asked.set()
            goes_on.wait(END_S_MAX)
        SimpleHTTPRequestHandler.do_GET(handler)

    with web(layout.parent, answering(answer)) as address, ThreadPoolExecutor(2) as threads:
        hanging = threads.submit(pull, store, f"oci:{address}/layout:1")
        assert asked.wait(END_S_MAX)
        try:
            found = threads.submit(pull, store, f"oci:{layout}:2").result(QUICK_S)
            assert read(store, found) == [b"base", b"2"]
        finally:
            goes_on.set()
        assert read(store, hanging.result()) == [b"base", b"1"]


def test_directory_with_files_of_the_agent_is_no_root(tmp_path: Path, store: ImageStore) -> None:
    (tmp_path / "root").mkdir()
    rules = ImageRules(
        replace(rules_of(store.layers), masked=MaskedPaths(str(tmp_path / "work"))), ""
    )
    puller = Puller(store, rules, None, Transfer(1 << 20))
    assert puller.pull(f"dir:{tmp_path}/root") == Image((f"{tmp_path}/root",))
    (tmp_path / "work/roots").mkdir(parents=True)
    for path in ("/", tmp_path, tmp_path / "work/roots"):
        with pytest.raises(ValueError, match="the agent's work directory"):
            puller.pull(f"dir:{path}")


def test_images_in_use_stay_and_others_go(store: ImageStore, layout: Path) -> None:
    images = [pull(store, f"oci:{layout}:{tag}") for tag in "12"]
    store.make_root(7, images[0], os.mkdir)
    store.make_root(8, images[1], os.mkdir)
    now_ns = time.time_ns() + 1_000_000_000
    assert store.collect({7}, now_ns, now_ns) == 1
    assert read(store, images[0]) == [b"base", b"1"]
    with pytest.raises(ImageGoneError):
        store.make_root(9, images[1], os.mkdir)
    assert read(store, pull(store, f"oci:{layout}:2")) == [b"base", b"2"]


def test_image_is_used_until_its_last_container_ends(store: ImageStore, layout: Path) -> None:
    """Who ran for long may be started again at once, and its registry be away."""
    image = pull(store, f"oci:{layout}:1")
    store.make_root(7, image, os.mkdir)
    now_ns = time.time_ns() + 1_000_000_000
    week_ns = 7 * 86_400 * 1_000_000_000
    for record in (store.layers.parent / "records").iterdir():
        os.utime(record, ns=(now_ns - 2 * week_ns,) * 2)
    assert store.collect({7}, now_ns - week_ns, now_ns) == 0
    store.remove_root(7)
    assert store.collect((), now_ns - week_ns, now_ns) == 0
    assert read(store, image) == [b"base", b"1"]
    assert store.collect((), now_ns, now_ns) == 2


@pytest.mark.parametrize("kept_bytes", [0, 40, 100_000])
def test_archive_that_cannot_be_read_is_refused_in_one_line(
    tmp_path: Path, store: ImageStore, kept_bytes: int
) -> None:
    packed = pack({f"etc/{number}": os.urandom(1000) for number in range(200)})
    (tmp_path / "root.tar.gz").write_bytes(packed[:kept_bytes])
    with pytest.raises(BadArchive, match=r"^the archive cannot be read: [^\n]+$"):
        pull(store, str(tmp_path / "root.tar.gz"))
