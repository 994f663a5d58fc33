"""Secrets and shared volumes are there for whom they are meant."""

import os
import shutil
import stat
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.containerizer.host_features import name_tree
from agent.tasks.secret_copies import find_tmpfs
from protocol.messages.agent import KeepVolumes, Launch, LaunchTasks
from protocol.messages.values import (
    Container,
    Mount,
    TaskDescription,
    TaskState,
    TaskStatus,
    Volume,
)
from protocol.resources import parse_resources
from tests.integration.cluster.test_agent import play
from tests.support.containers import needs_root
from tests.support.scripted_master import AgentProcess, ScriptedMaster, until

pytestmark = needs_root
NATIVE = ("--backend", "native", "--set", "allow=user:*")
NEED = parse_resources("cpus:0.1;mem:64MiB")


@pytest.fixture
def place() -> Iterator[Path]:
    """A directory that other users may enter."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        yield Path(name)


class Tasks:
    """Runs one script after the other."""

    def __init__(self, master: ScriptedMaster) -> None:
        self._master = master
        self._count = 0

    async def run(self, script: str, user: str = "", **fields: object) -> TaskStatus:
        """Return how a task ended."""
        self._count += 1
        command = ("/bin/sh", "-c", script)
        task = TaskDescription(f"t{self._count}", "", command, NEED, user=user, **fields)  # type: ignore[arg-type]
        self._master.send(LaunchTasks((Launch(self._count, "f1", "eng/web", task),)))
        return await self._master.end(self._count)


@pytest.mark.parametrize("user", ["", "nobody"])
def test_secrets_are_those_of_the_role_and_on_no_disk(place: Path, user: str) -> None:
    secrets = place / "operators"
    (secrets / "eng/web").mkdir(parents=True)
    (secrets / "ops").mkdir()
    for name in ("eng/web/key", "eng/key", "eng/token", "ops/plan"):
        (secrets / name).write_text(f"value of {name}\n")
    secrets.chmod(0o700)

    async def scene(master: ScriptedMaster, agent: AgentProcess) -> None:
        await master.registration()
        tasks = Tasks(master)
        wanted = Container(secrets=("key", "token"))
        ended = await tasks.run("cat secrets/key secrets/token", user, container=wanted)
        assert ended.state is TaskState.FINISHED, ended
        (printed,) = (place / "work/sandboxes").glob("f1/t1.1/stdout")
        assert printed.read_text() == "value of eng/web/key\nvalue of eng/token\n"
        assert os.listdir(printed.parent / "secrets") == []
        ended = await tasks.run("true", user, container=Container(secrets=("plan",)))
        assert "no secret plan for role eng/web; set it with `quorate secret set" in ended.message
        (memory,) = Path(find_tmpfs()).glob(f"quorate-0/{name_tree(str(place / 'work'))}")
        await until(lambda: os.listdir(memory) == ["work_dir"])
        assert stat.S_IMODE(memory.stat().st_mode) == 0o700  # root inside may write there, too
        shutil.rmtree(memory)

    play(place, scene, *NATIVE, "--set", f"secrets_dir={secrets}")


def test_program_that_root_inside_leaves_makes_nobody_root(place: Path) -> None:
    async def scene(master: ScriptedMaster, agent: AgentProcess) -> None:
        await master.registration()
        ended = await Tasks(master).run("cp /usr/bin/id id && chmod 4755 id && ./id")
        assert ended.state is TaskState.FINISHED, ended

    play(place, scene, *NATIVE)
    program = place / "work/sandboxes/f1/t1.1/id"
    assert program.stat().st_mode & stat.S_ISUID
    with pytest.raises(PermissionError):
        subprocess.run([program], user="nobody", check=True)


def test_shared_volume_is_written_by_tasks_of_several_users(place: Path) -> None:
    work_dir = place / "work"

    async def scene(master: ScriptedMaster, agent: AgentProcess) -> None:
        await master.registration()
        volume = Volume("logs", 5, size_bytes=1 << 20, is_shared=True)
        master.send(KeepVolumes((volume,)))
        tasks = Tasks(master)
        for user in ("nobody", "daemon", ""):
            script = "umask 077; mkdir -p v/a && echo $(id -u) >> v/a/file"
            ended = await tasks.run(script, user, volumes=(Mount("logs", "v"),))
            assert ended.state is TaskState.FINISHED, (user, ended)
        ended = await tasks.run(f"ls {work_dir}/volumes/logs.5", "nobody")
        assert ended.exit_code == 2  # who does not have it cannot look into it

    play(place, scene, *NATIVE)
    written = (work_dir / "volumes/logs.5/a/file").read_text()
    assert written == "65534\n1\n0\n"
