"""Effects are carried out, if not at once."""

import asyncio
import os
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from agent.config import AgentConfig
from agent.containerizer.native import NativeContainerizer
from agent.containerizer.network.network import Network
from agent.core.effects import DestroyContainer
from agent.core.state import State
from agent.metrics_hooks import NullAgentHooks
from agent.paths import Paths
from agent.rpc.effects import EffectRunner
from agent.tasks.launch import TaskStarter
from tests.unit.agent.descriptors import no_descriptors

THREADS_MAX = 32  # that asyncio has for what may wait
WRONG_S = 0.1  # in which it would have been done, or given up


@dataclass
class Stage:
    """What an agent without a loop has, and a container that has ended."""

    paths: Paths

    def __post_init__(self) -> None:
        work_dir, hooks = str(self.paths.work_dir), NullAgentHooks()
        self.containerizer = NativeContainerizer(work_dir, time.time_ns, "process")
        self.network = Network(work_dir, "a")
        config = AgentConfig(work_dir=work_dir, insecure=True)
        self.starter = TaskStarter(config, self.paths, self.containerizer, self.network, hooks)
        self.left = self.paths.container(1)
        self.left.mkdir(parents=True)
        (self.left / "exit.json").write_text("{}")

    def performer(self) -> EffectRunner:
        parts = (self.starter, self.containerizer, self.network, self.paths, NullAgentHooks())
        performer = EffectRunner(*parts)
        performer.loop = cast(Any, SimpleNamespace(state=State(agent_id="a1")))
        return performer


def test_container_is_cleared_away_once_that_is_possible(tmp_path: Path) -> None:
    stage = Stage(Paths(str(tmp_path)))

    async def clear_away() -> None:
        performer = stage.performer()
        with no_descriptors():
            performer.perform(DestroyContainer("f1", "t1", 1))
            await asyncio.sleep(WRONG_S)
        assert stage.left.exists()
        for _ in range(1000):
            if not stage.left.exists():
                break
            await asyncio.sleep(0.01)
        assert not stage.left.exists()
        await performer.stop()

    asyncio.run(clear_away())


def test_tasks_that_leave_much_hold_up_no_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stage, goes_on = Stage(Paths(str(tmp_path))), threading.Event()
    images = stage.starter.provisioner.images
    monkeypatch.setattr(images, "remove_root", lambda launch: goes_on.wait(60))

    async def clear_away() -> None:
        performer = stage.performer()
        for launch in range(1, THREADS_MAX + 2):
            performer.perform(DestroyContainer("f1", "t1", launch))
        try:
            await asyncio.sleep(WRONG_S)
            work = asyncio.get_running_loop().run_in_executor(None, os.getpid)
            assert await asyncio.wait_for(work, 10)
        finally:
            goes_on.set()
        await performer.stop()

    asyncio.run(clear_away())
