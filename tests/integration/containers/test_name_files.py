"""/etc/hosts and /etc/resolv.conf of containers while the host's are missing or change."""

import os
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from agent.containerizer import name_files
from agent.containerizer.linux.mounts import mount
from tests.support.containers import Containers, needs_root, run_containers
from tests.support.netns import with_own_mounts
from tests.support.rootfs import make_root

pytestmark = needs_root

STUB = Path("/run/resolver/stub.conf")
WATCH = "while :; do cat /etc/hosts /etc/resolv.conf 2>&1; echo .; sleep 0.02; done"
OWN = "192.0.2.7 worker # added by Quorate\n"


@pytest.fixture(autouse=True)
def _refresh_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(name_files, "REFRESH_S", 0.02)


def run_with_own_etc(tmp_path: Path, work: Callable[[], None]) -> None:
    """Run `work` with a private /etc and /run, in which resolv.conf is a dangling link."""

    def run() -> None:
        changes = tmp_path / "etc-changes"
        changes.mkdir()
        mount("tmpfs", str(changes), "tmpfs", 0)
        for name in ("upper", "work"):
            (changes / name).mkdir(0o755)
        options = f"lowerdir=/etc,upperdir={changes}/upper,workdir={changes}/work"
        mount("overlay", "/etc", "overlay", 0, options)
        mount("tmpfs", "/run", "tmpfs", 0)
        STUB.parent.mkdir()
        replace_file("/etc/hosts", "127.0.0.1 localhost\n")
        link_resolver(STUB)
        work()

    with_own_mounts(run)


def replace_file(path: str | Path, content: str) -> None:
    Path(f"{path}.new").write_text(content)
    os.chmod(f"{path}.new", 0o644)
    os.rename(f"{path}.new", path)


def link_resolver(target: Path) -> None:
    os.symlink(target, "/etc/resolv.conf.new")
    os.rename("/etc/resolv.conf.new", "/etc/resolv.conf")


@pytest.mark.parametrize("backend", ["native", "crun"])
def test_running_containers_follow_the_files_of_the_host(tmp_path: Path, backend: str) -> None:
    roots = {"host": (), "image": (str(make_root(tmp_path / "root")),)}

    async def body(containers: Containers) -> None:
        async def expect(hosts: str, resolver: str) -> None:
            for name in roots:
                await containers.wait_for_output(name, f"{hosts}{OWN}{resolver}.\n")

        for name, layers in roots.items():
            spec = containers.spec(name, "sh", "-c", WATCH)
            await containers.launch_spec(
                replace(spec, layers=layers, hostname="worker", agent_host="192.0.2.7")
            )
        await expect("127.0.0.1 localhost\n", "")
        replace_file(STUB, "nameserver 127.0.0.53\n")
        await expect("127.0.0.1 localhost\n", "nameserver 127.0.0.53\n")
        await containers.containerizer.stop()  # The next agent must notice these changes.
        replace_file("/etc/hosts", "192.0.2.9 database\n")
        replace_file(STUB.with_name("other.conf"), "nameserver 127.0.0.54\n")
        link_resolver(STUB.with_name("other.conf"))
        await containers.replace()
        for name in roots:
            await containers.containerizer.adopt(name)
        await expect("192.0.2.9 database\n", "nameserver 127.0.0.54\n")
        assert Path("/etc/hosts").read_text() == "192.0.2.9 database\n"

    run_with_own_etc(tmp_path, lambda: run_containers(tmp_path, backend, body))


def test_containers_start_on_a_host_without_the_files(tmp_path: Path) -> None:
    root = make_root(tmp_path / "root")

    async def body(containers: Containers) -> None:
        for path in ("/etc/hosts", "/etc/resolv.conf"):
            os.unlink(path)
        for name, layers in (("host", ()), ("image", (str(root),))):
            spec = containers.spec(name, "sh", "-c", "cat /etc/hosts; true")
            await containers.launch_spec(replace(spec, layers=layers, hostname="worker"))
            assert (await containers.end_of(name)).exit_code == 0
        assert "127.0.0.1 localhost\n" in containers.output("image")
        assert "127.0.1.1 worker " in containers.output("image")

    run_with_own_etc(tmp_path, lambda: run_containers(tmp_path, "native", body))


@pytest.mark.parametrize(
    ("content", "added"),
    [
        (b"10.0.0.1 db Worker\n", b""),
        (b"10.0.0.1 worker2 # worker\n", OWN.encode()),
        (b"10.0.0.1 db", b"\n" + OWN.encode()),
    ],
)
def test_hostname_is_added_only_if_it_is_missing(content: bytes, added: bytes) -> None:
    assert name_files.add_hosts(content, {"worker": "192.0.2.7"}) == content + added
