"""Layers that depend on their lower layers give the result of applying them in order."""

import hashlib
import io
import os
import stat
import tarfile
from pathlib import Path

import pytest

from agent.fetcher.transfer import Transfer
from agent.images.layers import unpack_layer
from agent.images.manifests import Runtime
from agent.images.merged import MergedLayers
from agent.images.runtime_config import read_in
from agent.images.store import ImageGoneError
from tests.support.images import member, pack

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="images need root")
LINK, HARD, DIRECTORY = tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.DIRTYPE


def stack(store, *layers):
    """Store the layers, lowest first, and return the image's directories, topmost first."""
    names = []
    for files in layers:
        packed = pack(files)
        names.append(hashlib.sha256(packed).hexdigest())
        directory = store.layers / names[-1]
        if not directory.exists():
            directory.mkdir()
            unpack_layer(io.BufferedReader(io.BytesIO(packed)), str(directory), Transfer(1 << 20))
    image = store.stack(names, Runtime(), Transfer(1 << 20))
    return [str(store.layers / name) for name in reversed(image.layers)]


def status_of(layers, path):
    return os.lstat(MergedLayers(layers).find(tuple(path.split("/"))))


def home_of(uid, mode):
    entry = member("home/app", DIRECTORY, mode=mode)
    entry.uid = entry.gid = uid
    return {"home/app": entry}


def test_implicit_directory_keeps_the_owner_and_mode_of_each_base(store):
    upper = {"home/app/cache/file": b"x"}
    for uid, mode in ((7, 0o700), (8, 0o1777)):
        layers = stack(store, home_of(uid, mode), upper)
        found = status_of(layers, "home/app")
        assert (found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode)) == (uid, uid, mode)
        assert stat.S_IMODE(status_of(layers, "home/app/cache").st_mode) == 0o755
        assert read_in(layers, "/home/app/cache/file") == b"x"


def test_directory_that_is_listed_after_its_files_is_explicit(store):
    layers = stack(store, home_of(7, 0o700), {"home/app/file": b"", **home_of(9, 0o750)})
    assert status_of(layers, "home/app").st_uid == 9
    assert len(os.listdir(store.layers)) == 2  # No copy was needed.


@pytest.mark.parametrize("target", ["usr/bin", "/usr/bin", "../../usr/bin"])
def test_implicit_directory_follows_a_lower_symlink(store, target):
    lower = {"usr/bin/old": b"1", "usr/bin/gone": b"2", "bin": member("bin", LINK, target)}
    layers = stack(store, lower, {"bin/new": b"3", "bin/.wh.gone": b""})
    assert stat.S_ISLNK(status_of(layers, "bin").st_mode)
    found = [read_in(layers, path) for path in ("/bin/old", "/bin/gone", "/usr/bin/new")]
    assert found == [b"1", b"", b"3"]


def test_listed_directory_replaces_a_lower_symlink(store):
    lower = {"usr/bin/sub/old": b"1", "bin": member("bin", LINK, "usr/bin")}
    layers = stack(store, lower, {"bin": member("bin", DIRECTORY), "bin/sub/new": b"2"})
    assert [read_in(layers, f"/bin/sub/{name}") for name in ("old", "new")] == [b"", b"2"]


def test_hard_link_to_a_lower_layer(store):
    upper = {".wh.a": b"", "b": member("b", HARD, "./a"), "c": member("c", HARD, "b")}
    for content in (b"one", b"two"):
        layers = stack(store, {"a": content}, {"other": b""}, upper)
        assert [read_in(layers, path) for path in "abc"] == [b"", content, content]


def test_hard_link_to_a_deleted_file_is_refused(store):
    with pytest.raises(ValueError, match="'b' is a hard link to 'a', which is no file"):
        stack(store, {"a": b"1"}, {".wh.a": b""}, {"b": member("b", HARD, "a")})


def test_lower_symlink_never_leads_to_the_host(store, tmp_path):
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "secret").write_text("s")
    lower = {"out": member("out", LINK, str(outside))}
    stack(store, lower, {"out/file": b"x"})
    with pytest.raises(ValueError, match="no file of the image"):
        stack(store, lower, {"hard": member("hard", HARD, "out/secret")})
    lower = {"real/sub/file": b"", "alias": member("alias", LINK, "real")}
    with pytest.raises((ValueError, IsADirectoryError)):
        stack(store, lower, {"real": member("real", LINK, str(outside)), "alias/file": b"x"})
    assert os.listdir(outside) == ["secret"]


@pytest.mark.parametrize("marker", ["etc/.wh..wh..opq", ".wh.etc", ".wh..wh..opq"])
def test_deleted_directory_can_be_filled_again(store, marker):
    layers = stack(store, {"etc/old": b"1"}, {marker: b"", "etc/new": b"2"})
    assert [read_in(layers, f"/etc/{name}") for name in ("old", "new")] == [b"", b"2"]


def test_repeated_layer_is_mounted_once_at_its_topmost_position(store):
    new, old = {"v": b"new"}, {"v": b"old"}
    layers = stack(store, *[new, {}, old, {}] * 70, new)
    assert (len(layers), read_in(layers, "/v")) == (3, b"new")


def test_image_without_layers_has_an_empty_root(store):
    assert [list(Path(layer).iterdir()) for layer in stack(store)] == [[]]


def test_collected_layer_is_reported(store):
    with pytest.raises(ImageGoneError):
        store.stack(["collected"], Runtime(), Transfer(1 << 20))
