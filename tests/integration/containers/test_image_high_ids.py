"""Images may use user and group ids above 65535, with the native backend and with a runtime."""

import tarfile

import pytest

from tests.support.clusters import running_cluster
from tests.support.containers import needs_root
from tests.support.effort import effort
from tests.support.images import build, files_of, member
from tests.support.rootfs import make_root
from tests.support.runtimes import find_runtime

pytestmark = needs_root
USER, GROUP, OTHER = 1_000_680_000, 100_000, 200_000


def owned(name, kind, uid, gid):
    entry = member(name, kind, mode=0o700)
    entry.uid, entry.gid = uid, gid
    return entry


@pytest.mark.parametrize("backend", effort(["native"], ["native", "runc"]))
def test_user_and_file_owners_above_65535(tmp_path, shelf, backend):
    files = {
        "home": owned("home", tarfile.DIRTYPE, USER, GROUP),
        "other": owned("other", tarfile.REGTYPE, OTHER, OTHER),
    }
    layout = shelf / f"layout-{backend}"
    build(layout, [files_of(make_root(tmp_path / "root")), files], User=f"{USER}:{GROUP}")
    settings = ()
    if backend == "runc":
        settings = ("agents.backend=oci", f"agents.oci_runtime={find_runtime(backend).program}")
    image = ("--image", f"oci:{layout}:1")
    with running_cluster(1, 1, tmp_path / "cluster", settings, "cpus:2;mem:1GiB") as cluster:
        cluster.run("high", "touch /home/new $QUORATE_SANDBOX/new && sleep 100", *image)
        cluster.running("high-0")
        script = "id -u; id -g; touch /home/new; stat -c %u:%g /home/new /other $QUORATE_SANDBOX"
        script += "; cat /proc/self/uid_map"
        ran = cluster.quorate("exec", "high-0", "--", "sh", "-c", script)
        lines, ours = ran.stdout.splitlines(), f"{USER}:{GROUP}"
        assert lines[:5] == [str(USER), str(GROUP), ours, f"{OTHER}:{OTHER}", ours], ran.stderr
        assert all(int(line.split()[1]) >= 1_900_000_000 for line in lines[5:]), lines
        script = "echo changed > /other; cat /other"
        ran = cluster.quorate("run", *image, "--user", "root", "--shell", "--", script)
        assert ran.stdout == "changed\n", ran.stderr
