"""A volume with an absolute path is mounted in the image, and never outside it."""

from dataclasses import replace

import pytest

from agent.containerizer.interface import LaunchFailed, MountedVolume
from tests.integration.containers.test_rootfs import run_script_by
from tests.support.containers import needs_root, run_containers
from tests.support.rootfs import make_root
from tests.support.runtimes import NAMES

pytestmark = [needs_root, pytest.mark.parametrize("backend", ["native", *NAMES])]


def test_volume_is_mounted_at_a_path_that_the_image_lacks(tmp_path, backend):
    root, volume = make_root(tmp_path / "root"), tmp_path / "volume"
    volume.mkdir()
    volumes = (MountedVolume(str(volume), "/var/lib/db"),)
    script = "echo row > /var/lib/db/table && stat -c %u /var/lib"
    assert run_script_by(backend, tmp_path, script, layers=(str(root),), volumes=volumes) == "0\n"
    assert (volume / "table").read_text() == "row\n"
    assert not (root / "var").exists()


def test_path_cannot_leave_the_image(tmp_path, backend):
    root, volume, outside = make_root(tmp_path / "root"), tmp_path / "volume", tmp_path / "outside"
    volume.mkdir()
    outside.mkdir()
    (root / "link").symlink_to(outside)

    async def body(containers):
        for name, path, layers, reason in (
            ("a", "/link/db", (str(root),), "link is a file or a symbolic link"),
            ("b", str(tmp_path), (str(root),), "overlaps the sandbox"),
            ("c", f"{outside}/db", (), "needs an image"),
        ):
            volumes = (MountedVolume(str(volume), path),)
            spec = replace(containers.spec(name, "/bin/ls"), layers=layers, volumes=volumes)
            failed = await containers.containerizer.launch(spec)
            assert isinstance(failed, LaunchFailed)
            assert reason in failed.text

    run_containers(tmp_path, backend, body)
    assert not list(outside.iterdir())
