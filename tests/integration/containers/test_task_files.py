"""A real agent gives tasks their secrets and files, and keeps the secrets off its disk."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from protocol.messages.agent import FetchSecret, Launch, LaunchTasks, StatusUpdates
from protocol.messages.values import (
    Check,
    CheckKind,
    Container,
    HostPath,
    Image,
    Isolation,
    SecretVariable,
    TaskDescription,
    TaskFile,
    TaskState,
    Verdict,
)
from tests.integration.cluster.test_agent import play
from tests.integration.containers.test_mounts import NEED, Tasks, place  # noqa: F401
from tests.support.containers import needs_root
from tests.support.rootfs import make_root
from tests.support.runtimes import find_runtime

pytestmark = needs_root
VALUE = "correct horse battery staple"
SECRETS = {"db": f"{VALUE}\n".encode(), "tls/key": b"key material\n", "binary": b"\xff\0"}
PASSWORD = (SecretVariable("PASSWORD", "db"),)


def backends(usual, long):
    others = [pytest.param(each, marks=pytest.mark.long) for each in long]
    return pytest.mark.parametrize("backend", [usual, *others])


def options_for(backend):
    allow = ("--set", "allow=user:*,path:/*")
    if backend in ("native", "process"):
        return ("--backend", backend, *allow)
    return ("--backend", "oci", "--set", f"oci_runtime={find_runtime(backend).program}", *allow)


def assert_on_no_disk(directory):
    for path in directory.rglob("*"):
        if path.is_file() and not path.is_symlink():
            assert VALUE.encode() not in path.read_bytes(), path


async def output_of(tasks, top, script, user, container):
    ended = await tasks.run(script, user, container=container)
    sandbox = top / f"work/sandboxes/f1/{ended.task_id}.{ended.launch}"
    assert ended.state is TaskState.FINISHED, (
        ended.message,
        *map(Path.read_text, sandbox.glob("stderr")),
    )
    return (sandbox / "stdout").read_text().splitlines()


@backends("native", long=("runc", "crun"))
def test_files_appear_at_any_path_of_the_host_and_of_an_image(place, backend):  # noqa: F811
    root, name = make_root(place / "root"), f"quorate-test-{os.getpid()}"
    (root / "link").symlink_to("/etc")
    paths = (f"/etc/{name}/key", f"/{name}/a/key", "/run/secrets/key", "/tmp/key", "deep/er/key")
    files = (
        *(TaskFile(path, secret="tls/key") for path in paths),
        TaskFile(f"/etc/{name}/app.conf", b"inline\n"),
        TaskFile("/etc/group", b"root:x:0:\n"),
        TaskFile("bin/run", b"#!/bin/sh\necho script\n", mode=0o755),
    )
    script = f"""set -e
        cat {" ".join(paths)} secrets/tls/key /etc/{name}/app.conf /etc/group; bin/run
        stat -L -c %a:%u /etc/{name}/key deep/er/key /etc/{name}/app.conf; id -u
        ls /etc/passwd; touch bin/new; if touch /etc/{name}/app.conf; then exit 1; fi"""

    async def scene(master, agent):
        master.secrets = SECRETS
        await master.registration()
        tasks = Tasks(master)
        for image, user in (("", "nobody"), ("", "root"), (f"dir:{root}", "web")):
            container = Container(image=Image(image), secrets=("tls/key",), files=files)
            *lines, uid, last = await output_of(tasks, place, script, user, container)
            assert lines[:9] == [*["key material"] * 6, "inline", "root:x:0:", "script"]
            assert (*lines[9:], last) == (f"400:{uid}", f"400:{uid}", f"644:{uid}", "/etc/passwd")
        linked = Container(image=Image(f"dir:{root}"), files=(TaskFile("/link/new", b"linked\n"),))
        assert await output_of(tasks, place, "cat /etc/new", "", linked) == ["linked"]
        variable = Container(image=linked.image, secret_variables=PASSWORD)
        assert await output_of(tasks, place, 'echo "$PASSWORD."', "", variable) == [f"{VALUE}."]
        covered = Container(files=files[:2])
        script_ro = f"! touch /etc/other && ! touch /other && ! touch /etc/{name}/other"
        assert await output_of(tasks, place, script_ro, "root", covered) == []

    play(place, scene, *options_for(backend))
    assert not any(map(os.path.exists, (f"/etc/{name}", f"/{name}", "/etc/new", root / "etc/new")))


@backends("crun", long=("native", "process", "runc"))
def test_variable_reaches_the_task_and_its_checks_across_a_restart(place, backend):  # noqa: F811
    image = Image("" if backend == "process" else f"dir:{make_root(place / 'root')}")
    test = '[ "${#PASSWORD}" = 28 ] && [ -e restarted ]'
    check = Check(
        CheckKind.COMMAND, command=("/bin/sh", "-c", test), interval_ns=10**8, is_readiness=True
    )
    container = Container(image=image, secret_variables=PASSWORD)
    task = TaskDescription(
        "t", "", ("/bin/sleep", "600"), NEED, container=container, checks=(check,)
    )

    async def scene(master, agent):
        master.secrets = SECRETS
        await master.registration()
        master.secrets = None  # The first agent gets no response and dies while it waits.
        master.send(LaunchTasks((Launch(1, "f1", "web", task),)))
        await master.hear(FetchSecret)
        await agent.end()
        master.secrets = SECRETS
        await agent.start()
        await master.registration()
        running = await master.status(1, TaskState.RUNNING)
        variables = Path(f"/proc/{running.pid}/environ").read_bytes().split(b"\0")
        assert f"PASSWORD={VALUE}".encode() in variables
        assert VALUE not in (await agent.end())[1]
        master.secrets = {}
        (place / "work/sandboxes/f1/t.1/restarted").touch()
        await agent.start()
        await master.registration()
        while master.statuses[-1].readiness is not Verdict.PASSING:
            master.acknowledge(master.statuses[-1])
            await master.hear(StatusUpdates)
        assert_on_no_disk(place)
        master.kill(1, "t")
        await master.end(1)

    play(place, scene, *options_for(backend))


def test_unusable_secret_or_path_fails_the_launch_with_the_remedy(place):  # noqa: F811
    for name in ("eng/only-here", "eng/db", "data/password", "eng/a%2Fb"):
        (place / "directory" / name).parent.mkdir(parents=True, exist_ok=True)
        (place / "directory" / name).write_text(f"{name}\n")
    (root := make_root(place / "root")).joinpath("out").symlink_to("/shared")
    (place / "shared").mkdir()
    shared = Isolation(host_paths=(HostPath(str(place / "shared"), "/shared"),))
    in_image = Container(image=Image(f"dir:{root}"), isolation=shared)

    async def scene(master, agent):
        master.secrets = SECRETS
        await master.registration()
        tasks, both = Tasks(master), Container(secrets=("db", "only-here", "a/b"))
        lines = await output_of(tasks, place, "cd secrets; cat db only-here a/b", "", both)
        assert lines == [VALUE, "eng/only-here", "eng/a%2Fb"]
        for container, text in (
            (Container(secrets=("data/password",)), "secret set data/password --role eng/web`"),
            (Container(secret_variables=(SecretVariable("A", "binary"),)), "request it as a file"),
            (Container(files=(TaskFile("/etc", b"x"),)), "/etc exists and is a directory"),
            (Container(files=(TaskFile("/run/sandbox/x", b"x"),)), "overlaps the mount"),
            (Container(secrets=("db",), files=(TaskFile("secrets/x"),)), "overlaps 'secrets'"),
            (replace(in_image, files=(TaskFile("/out/x"),)), "overlaps the mount /shared"),
        ):
            assert text in (await tasks.run("true", container=container)).message

    play(place, scene, *options_for("native"), "--set", f"secrets_dir={place}/directory")
    assert not list((place / "shared").iterdir())
