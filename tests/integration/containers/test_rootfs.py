"""The files that containers see: the machine's, unchangeable, or a root of their own."""

import os
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from agent.containerizer.exec_request import ExecRequest
from agent.containerizer.interface import LaunchFailed
from protocol.messages.values import HostPath, Isolation
from tests.support.containers import Containers, needs_root, run_containers
from tests.support.rootfs import make_root

pytestmark = needs_root


def run_script(work_dir: Path, script: str, **fields: object) -> str:
    """Return what a script printed in a container that is different in some fields."""
    return run_script_by("native", work_dir, script, **fields)


def run_script_by(backend: str, work_dir: Path, script: str, **fields: object) -> str:
    printed = []

    async def body(containers: Containers) -> None:
        spec = containers.spec("c", "/bin/sh", "-c", script)
        await containers.launch_spec(replace(spec, **fields))  # type: ignore[arg-type]
        exited = await containers.end_of("c")
        assert exited.exit_code == 0, (exited, containers.output("c", "stderr"))
        printed.append(containers.output("c"))

    run_containers(work_dir, backend, body)
    return printed[0]


def test_root_of_the_machine_cannot_be_changed(tmp_path: Path) -> None:
    script = """
        for place in / /etc /usr/bin /var /home /proc/sys/kernel; do
            touch $place/mine 2>/dev/null && echo $place
        done
        touch /tmp/mine /var/tmp/other /dev/shm/mine mine && ls /tmp/mine /tmp/other
        touch /run/mine.pid && rm /run/mine.pid || echo no place for sockets
        ls /run | grep -v systemd
    """
    assert run_script(tmp_path, script) == "/tmp/mine\n/tmp/other\nlock\nsandbox\n"
    assert not os.path.exists("/tmp/mine")


def test_what_containers_mount_stays_inside(tmp_path: Path) -> None:
    """Where mounts are shared, as systemd has them, the machine would get them too."""
    shared = ("unshare", "--mount", "--propagation", "shared")
    inner = f"{__file__}::{test_root_of_the_machine_cannot_be_changed.__name__}"
    command = (*shared, sys.executable, "-m", "pytest", "-q", f"--basetemp={tmp_path}/in", inner)
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout


def test_root_inside_is_nobody_outside(tmp_path: Path) -> None:
    secret = tmp_path / "secret"
    secret.write_text("for root")
    secret.chmod(0o600)
    script = "id -u; cat /etc/shadow || echo no; ls /root || echo no; touch mine; stat -c %u mine"
    assert run_script(tmp_path, script) == "0\nno\nno\n0\n"
    assert (tmp_path / "sandboxes/c/mine").stat().st_uid == 0


def test_programs_find_their_own_limits(tmp_path: Path) -> None:
    """As on a machine that is no larger; some size themselves by what they find there."""
    root = make_root(tmp_path / "root")
    script = "cd /sys/fs/cgroup; cat memory/memory.limit_in_bytes memory.max 2>/dev/null || true"
    for name, layers in (("machine", ()), ("own", (str(root),))):
        (tmp_path / name).mkdir()
        assert run_script(tmp_path / name, script, layers=layers) == f"{128 << 20}\n"


def test_layers_are_a_root_that_stays_as_it_is(tmp_path: Path) -> None:
    lower, upper = make_root(tmp_path / "lower"), tmp_path / "upper"
    (upper / "etc").mkdir(parents=True)
    (upper / "etc/motd").write_text("above")
    (lower / "etc/motd").write_text("below")
    script = "cat /etc/motd; ls /etc; touch /mine 2>/dev/null || touch mine; pwd"
    printed = run_script(tmp_path, script, layers=(str(upper), str(lower)))
    sandbox = f"{tmp_path}/sandboxes/c"
    assert printed == f"abovegroup\nhosts\nmotd\npasswd\nresolv.conf\n{sandbox}\n"
    assert os.listdir(upper) == ["etc"]
    assert sorted(os.listdir(lower / "etc")) == ["group", "motd", "passwd"]


def test_places_of_the_kernel_may_be_anything_in_layers(tmp_path: Path) -> None:
    root = make_root(tmp_path / "root")
    (root / "dev").symlink_to("/nowhere")
    (root / "sys").symlink_to("/bin")
    (root / "proc").symlink_to("../../../etc")
    (root / "tmp").write_text("no directory")
    script = """
        set -e
        test -c /dev/null && test -d /sys/kernel && touch /tmp/mine && test -x /bin/sh
        cat /proc/self/comm /etc/passwd
    """
    printed = run_script(tmp_path, script, layers=(str(root),))
    assert printed == "cat\n" + (root / "etc/passwd").read_text()
    assert (root / "dev").is_symlink()


def test_changes_of_layers_go_where_they_shall(tmp_path: Path) -> None:
    root, changes = make_root(tmp_path / "root"), tmp_path / "changes"
    changes.mkdir()
    (root / "run/base").mkdir(parents=True)  # as packages do, for sockets of their servers
    script = """
        set -e
        touch /etc/mine /run/base.pid /run/base/socket
        mkdir /new
        stat -c %u /etc/mine /etc/passwd
    """
    fields = {"layers": (str(root),), "changes": str(changes)}
    assert run_script(tmp_path, script, **fields) == "0\n0\n"
    assert (changes / "upper/etc/mine").exists()
    assert not (root / "etc/mine").exists()


def test_directories_that_layers_lack_belong_to_root_inside(
    tmp_path: Path, backend: str = "native"
) -> None:
    """Those above a working directory, and above a path of the machine, as well."""
    for name in ("changes", "shown"):
        (tmp_path / name).mkdir()
    script = """
        set -e
        touch /home/mine /etc/mine
        stat -c %u /home /home/web /home/web/app /data /etc
    """
    root = make_root(tmp_path / "root")
    shutil.rmtree(root / "etc")
    fields = {
        "layers": (str(root),),
        "changes": str(tmp_path / "changes"),
        "working_directory": "/home/web/app/",
        "isolation": Isolation(host_paths=(HostPath(str(tmp_path / "shown"), "/data/shown"),)),
    }
    assert run_script_by(backend, tmp_path, script, **fields) == "0\n" * 5


def test_layers_without_a_place_for_sockets_get_one(tmp_path: Path) -> None:
    changes = tmp_path / "changes"
    changes.mkdir()
    fields = {"layers": (str(make_root(tmp_path / "root")),), "changes": str(changes)}
    assert run_script(tmp_path, "touch /run/socket && stat -c %u /run", **fields) == "0\n"


def test_machine_keeps_its_names_of_hosts(tmp_path: Path) -> None:
    """They are shown to all, also to who has the rights of the machine's root."""
    fields = {"layers": (str(make_root(tmp_path / "root")),)}
    powerful = Isolation(capabilities=("CHOWN",))
    script = "for name in hosts resolv.conf; do test -s /etc/$name && test ! -w /etc/$name; done"
    assert run_script(tmp_path, f"set -e; {script}", isolation=powerful, **fields) == ""


@pytest.mark.parametrize(
    ("user", "ids"),
    [("web", "33 34 34 35"), ("33:35", "33 35 35"), ("1234", "1234 0 0"), ("web:0", "33 0 0")],
)
def test_user_of_layers_is_one_of_theirs(tmp_path: Path, user: str, ids: str) -> None:
    root = make_root(tmp_path / "root")
    script = "touch mine && echo $(id -u) $(id -g) $(id -G); stat -c %u mine"
    printed = run_script(tmp_path, script, layers=(str(root),), user=user)
    assert printed == f"{ids}\n{ids.partition(' ')[0]}\n"


def test_command_begins_also_where_its_user_may_not_enter(tmp_path: Path) -> None:
    """As images have it whose working directory was made for root; it opens nothing there."""
    root = make_root(tmp_path / "root")
    (root / "private").mkdir(mode=0o700)
    (root / "private/secret").touch()

    async def body(containers: Containers) -> None:
        script = "pwd; ls . || cat secret || echo no; sleep 3600"
        spec = containers.spec("c", "/bin/sh", "-c", script)
        fields = {"layers": (str(root),), "user": "web", "working_directory": "/private"}
        await containers.launch_spec(replace(spec, **fields))  # type: ignore[arg-type]
        await containers.wait_for_output("c", "no")
        assert containers.output("c") == "/private\nno\n"
        visit = await containers.containerizer.enter("c", ExecRequest(["/bin/sh", "-c", "pwd"], {}))
        assert not isinstance(visit, LaunchFailed), visit
        assert await visit.ended == 0
        assert os.read(visit.outputs[1], 99) == b"/private\n"
        visit.close()

    run_containers(tmp_path, "native", body)


def test_user_that_layers_do_not_know_fails(tmp_path: Path) -> None:
    async def body(containers: Containers) -> None:
        root = make_root(tmp_path / "root")
        spec = replace(containers.spec("c", "/bin/sh"), layers=(str(root),), user="nobody")
        failed = await containers.containerizer.launch(spec)
        assert failed == LaunchFailed("user", "user nobody does not exist in the image")

    run_containers(tmp_path, "native", body)
