"""A real agent gives tasks their uploads and its default mounts, also without idmapped mounts."""

import os
import subprocess

import pytest

from agent.containerizer.linux.userns import FIRST_ID
from protocol.messages.values import Container, HostPath, Image, Isolation, TaskFile
from protocol.model.stored_content import CHUNK_BYTES, digest_of_content
from schedulers.upload_source import read_source
from tests.integration.cluster.test_agent import play
from tests.integration.containers.test_mounts import Tasks, place  # noqa: F401
from tests.integration.containers.test_task_files import backends, options_for, output_of
from tests.support.containers import needs_root
from tests.support.rootfs import make_root

pytestmark = needs_root
NOBODY = 65534


@pytest.fixture
def unmappable(place):  # noqa: F811
    """A folder on ramfs, which refuses idmapped mounts as NFS does."""
    folder = place / "nfs"
    folder.mkdir()
    subprocess.run(["mount", "-t", "ramfs", "-o", "mode=1777", "ramfs", folder], check=True)
    yield folder
    subprocess.run(["umount", "--lazy", folder], check=True)


@backends("native", long=("runc", "crun"))
def test_default_mounts_work_with_and_without_idmapping(place, unmappable, backend):  # noqa: F811
    image, local, fixed = Image(f"dir:{make_root(place / 'root')}"), place / "local", place / "ro"
    for folder in (local, fixed):
        folder.mkdir()
        folder.chmod(0o1777)
    (fixed / "input").write_text("input\n")
    runs = {"host": ("nobody", Image()), "root": ("root", Image()), "image": ("root", image)}

    async def scene(master, agent):
        await master.registration()
        tasks = Tasks(master)
        for name, (user, chosen) in runs.items():
            script = f"""set -e; umask 077; cat {fixed}/input
                echo {name} > {local}/{name}; echo {name} > {unmappable}/{name}
                if touch {fixed}/new; then exit 1; fi"""
            container = Container(image=chosen)
            assert await output_of(tasks, place, script, user, container) == ["input"]
        # A later task has the same host ids, so it can read a private file of an earlier one.
        paths = (HostPath(str(unmappable), "/data"), HostPath(str(fixed)))
        later = Container(image=image, isolation=Isolation(host_paths=paths))
        script = f"cat /data/root && touch {fixed}/new"
        assert await output_of(tasks, place, script, "root", later) == ["root"]

    setting = f"default_mounts={local},{unmappable},{fixed}:ro"
    play(place, scene, *options_for(backend), "--set", setting)
    assert [(local / name).stat().st_uid for name in runs] == [NOBODY, 0, 0]
    assert [(unmappable / name).stat().st_uid for name in runs] == [NOBODY, FIRST_ID, FIRST_ID]


def test_task_gets_an_uploaded_file_and_folder(place):  # noqa: F811
    folder, large = place / "app", os.urandom(2 * CHUNK_BYTES + 1)
    (folder / "bin").mkdir(parents=True)
    (folder / "bin/run").write_text("#!/bin/sh\necho script\n")
    (folder / "bin/run").chmod(0o700)
    (folder / "start").symlink_to("bin/run")
    archive = read_source(folder).content
    files = (
        TaskFile("app", digest=digest_of_content(archive), is_archive=True),
        TaskFile("/run/app", digest=digest_of_content(archive), is_archive=True),
        TaskFile("large", digest=digest_of_content(large)),
    )

    async def scene(master, agent):
        master.contents = {digest_of_content(each): each for each in (archive, large)}
        await master.registration()
        script = "app/start; /run/app/start; sha256sum < large"
        lines = await output_of(Tasks(master), place, script, "nobody", Container(files=files))
        assert lines == ["script", "script", f"{files[2].digest.removeprefix('sha256:')}  -"]

    play(place, scene, *options_for("native"))
