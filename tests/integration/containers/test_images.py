"""Tasks run in images as the images want it, and not in the files of the machine."""

import json
import os
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.clusters import Cluster, running_cluster, wait_for
from tests.support.containers import needs_root
from tests.support.http_servers import web
from tests.support.images import Files, build, files_of, member, registry_of
from tests.support.rootfs import make_root

pytestmark = needs_root
ACCOUNTS = b"root:x:0:0::/root:/bin/sh\nweb:x:33:44::/srv:/bin/sh\n"
LOOK = "id -u; id -g; pwd; echo $HOME $GREETING $0 $1; echo new > /tmp/file; cat /hello /tmp/file"


@pytest.fixture(scope="module")
def layout(tmp_path_factory: pytest.TempPathFactory, shelf: Path) -> Path:
    """An image of a shell and little else, whose entry point is that shell."""
    directory = shelf / "layout"
    directory.mkdir()
    shell = files_of(make_root(tmp_path_factory.mktemp("root") / "root"))
    files: Files = {
        "etc/passwd": ACCOUNTS,
        "hello": b"old\n",
        "tmp": member("tmp", tarfile.DIRTYPE, mode=0o1777),
    }
    runtime = {
        "Entrypoint": ["/bin/sh", "-c", LOOK],
        "Cmd": ["a", "b"],
        "Env": ["GREETING=hi"],
        "WorkingDir": "/srv",
        "User": "web",
    }
    layers: list[Files] = [shell, files, {"hello": b"world\n"}]
    build(directory, layers, "1", **runtime)
    lower = {
        "hello": b"old\n",
        "data": member("data", tarfile.DIRTYPE, mode=0o1777),
        "usr/lib": member("usr/lib", tarfile.DIRTYPE),
        "libs": member("libs", tarfile.SYMTYPE, "usr/lib"),
    }
    upper = {
        "data/file": b"",
        "libs/added": b"added\n",
        "link": member("link", tarfile.LNKTYPE, "hello"),
    }
    repeats = [shell, {}, layers[2], lower, {}, upper, layers[2]]
    build(directory, repeats, "repeats", StopSignal="SIGQUIT")
    return directory


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, shelf: Path) -> Iterator[Cluster]:
    directory = tmp_path_factory.mktemp("cluster")
    allowed = (f"agents.allow=path:{shelf}:ro",)
    with running_cluster(1, 1, directory, allowed, "cpus:2;mem:1GiB") as cluster:
        yield cluster


def test_image_says_how_it_is_run_and_the_task_may_say_otherwise(
    cluster: Cluster, layout: Path
) -> None:
    ran = cluster.quorate("run", "--image", f"oci:{layout}:1")
    assert ran.stdout.splitlines() == ["33", "44", "/srv", "/srv hi a b", "world", "new"], (
        ran.stderr
    )
    options = ("--user", "root", "--env", "GREETING=ho", "--name", "other")
    ran = cluster.quorate("run", "--image", f"oci:{layout}:1", *options, "--", "c")
    assert ran.stdout.splitlines() == ["0", "0", "/srv", "/root ho c", "world", "new"], ran.stderr
    (roots,) = cluster.embedded.directory.glob("*/roots")
    wait_for(lambda: os.listdir(roots) == [], "what was written to the images to be gone")


def test_nothing_of_the_machine_is_seen_but_the_sandbox(cluster: Cluster, layout: Path) -> None:
    look = "ls / /dev /var; echo kept > $QUORATE_SANDBOX/file; cat $QUORATE_SANDBOX/tool"
    tool = layout / "tool"
    tool.write_text("tool\n")
    uri = ("--uri", str(tool))
    ran = cluster.quorate("run", "--image", f"oci:{layout}:1", *uri, "--shell", "--", look)
    assert ran.returncode == 0, ran.stderr
    seen = set(ran.stdout.split())
    assert "tool" in seen
    assert not seen & {"home", "log", "cache", "opt", "vda", "kvm", "mem"}
    files = [path.read_text() for path in cluster.embedded.directory.glob("*/sandboxes/*/*/file")]
    assert files == ["kept\n"]


def test_archive_and_directory_are_roots_as_well(cluster: Cluster, shelf: Path) -> None:
    root = make_root(shelf / "root")
    (root / "hello").write_text("plain\n")
    with tarfile.open(shelf / "root.tar.gz", "w:gz") as tar:
        tar.add(root, ".")
    for name in (f"{shelf}/root.tar.gz", f"dir:{root}"):
        ran = cluster.quorate("run", "--image", name, "--shell", "--", "cat /hello; touch /mine")
        assert ran.stdout == "plain\n", ran.stderr
        assert ran.returncode == 0, ran.stderr
    assert not (root / "mine").exists()
    ran = cluster.quorate("run", "--image", "dir:/", "--", "cat", "/etc/shadow")
    assert (ran.returncode != 0, ran.stdout) == (True, "")
    assert "requests path:/:ro, which agent" in ran.stderr


def test_commands_of_operators_run_in_the_image_too(cluster: Cluster, layout: Path) -> None:
    cluster.run("seen", "sleep 100", "--image", f"oci:{layout}:1")
    cluster.running("seen-0")
    ran = cluster.quorate("exec", "seen-0", "--", "sh", "-c", "id -u; pwd; cat /hello")
    assert ran.stdout.splitlines() == ["33", "/srv", "world"], ran.stderr


@pytest.mark.parametrize(
    ("options", "expected"), [((), "QUIT"), (("--kill-signal", "TERM"), "TERM")]
)
def test_stop_signal_of_the_image_is_the_default(cluster, layout, options, expected):
    script = "trap 'echo QUIT; exit' QUIT; trap 'echo TERM; exit' TERM; touch /ready; "
    script += "while :; do sleep 0.1; done"
    name = f"stop-{expected.lower()}"
    cluster.run(name, script, "--image", f"oci:{layout}:repeats", *options)
    cluster.running(f"{name}-0")
    is_ready = ("exec", f"{name}-0", "--", "cat", "/ready")
    wait_for(lambda: cluster.quorate(*is_ready).returncode == 0, "the signal handlers")
    cluster.quorate("kill", f"{name}-0")
    wait_for(lambda: expected in cluster.quorate("logs", f"{name}-0").stdout, f"SIG{expected}")


def test_repeated_and_dependent_layers_are_mounted(cluster, layout):
    script = "cat /hello /link /usr/lib/added; stat -c %a /data"
    ran = cluster.quorate("run", "--image", f"oci:{layout}:repeats", "--shell", "--", script)
    assert ran.stdout.split() == ["world", "old", "added", "1777"], ran.stderr


def test_image_of_a_registry_is_pulled_and_one_that_is_missing_is_named(
    cluster: Cluster, layout: Path, tmp_path: Path
) -> None:
    with web(tmp_path, registry_of(layout, is_open=True)) as address:
        name = f"{address.removeprefix('http://')}/team/app"
        ran = cluster.quorate("run", "--image", f"{name}:1", "-o", "json")
        assert ran.returncode == 0, ran.stderr
        ran = cluster.quorate("run", "--image", f"{name}:2", "-o", "json")
    status = json.loads(ran.stderr.splitlines()[-1])
    assert (status["state"], status["reason"]) == ("FAILED", "FETCH_FAILED")
    assert f"image {name}:2: " in status["message"]
    assert "has no such image" in status["message"]
