"""Executors are heard again by the next agent; who calls in their place costs it nothing."""

import asyncio
import os
import socket
import struct
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from agent.core.tasks import AcceptLaunch, ContainerStarted
from agent.executors.server import UNAUTHENTICATED_MAX, ExecutorServer
from agent.executors.socket_auth import SOCKET
from agent.paths import Paths
from protocol.codecs.executor import encode_executor_message
from protocol.messages.agent import PassedNote
from protocol.messages.executor import ExecutorNote
from protocol.messages.values import Execution
from tests.unit.agent.core.harness import CoreHarness, launch_of

HUGE = struct.pack("<II", 0, (1 << 20) // 8)  # the head of a message of 1 MiB


def life_of(paths: Paths, *numbers: int) -> CoreHarness:
    """A life with these executors, whose sandboxes are there."""
    life = CoreHarness()
    for number in numbers:
        launch = launch_of(number, f"t{number}")
        description = replace(launch.description, execution=Execution(is_executor=True))
        life.give(AcceptLaunch(replace(launch, description=description)))
        life.give(ContainerStarted(number, 100 + number, 7))
        paths.sandbox("f1", f"t{number}", number).mkdir(parents=True)
    return life


def call(paths: Paths, number: int) -> socket.socket:
    """Connect as an executor does; its path may be too long for an address."""
    directory = os.open(paths.sandbox("f1", f"t{number}", number), os.O_PATH)
    link = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        link.connect(f"/proc/self/fd/{directory}/{SOCKET}")
    except BlockingIOError:
        link.close()
        raise
    finally:
        os.close(directory)
    return link


def test_executor_that_made_its_socket_impossible_harms_no_other(tmp_path: Path) -> None:
    paths = Paths(str(tmp_path))
    life = life_of(paths, 1, 2)
    (paths.sandbox("f1", "t1", 1) / SOCKET).mkdir()

    async def recover() -> None:
        executor_server = ExecutorServer(paths)
        executor_server.recover(life.state)
        call(paths, 2).close()
        await executor_server.stop()

    asyncio.run(recover())


def test_callers_that_say_nothing_take_few_descriptors(tmp_path: Path) -> None:
    paths = Paths(str(tmp_path))
    life = life_of(paths, 1)
    callers: list[socket.socket] = []

    async def flood() -> int:
        executor_server = ExecutorServer(paths)
        executor_server.recover(life.state)
        before = len(os.listdir("/proc/self/fd"))
        for _ in range(100):
            try:
                callers.append(call(paths, 1))
            except BlockingIOError:  # the kernel has as many as it keeps
                break
            await asyncio.sleep(0.001)
        held = len(os.listdir("/proc/self/fd")) - before - len(callers)
        await executor_server.stop()
        return held

    held = asyncio.run(flood())
    for caller in callers:
        caller.close()
    assert held <= UNAUTHENTICATED_MAX


def test_stranger_cannot_have_much_kept_for_it(tmp_path: Path) -> None:
    paths = Paths(str(tmp_path))
    life = life_of(paths, 1)

    async def greet() -> bytes:
        executor_server = ExecutorServer(paths)
        executor_server.recover(life.state)
        reader, writer = await asyncio.open_unix_connection(sock=call(paths, 1))
        writer.write(HUGE)
        async with asyncio.timeout(5):
            said = await reader.read()
        writer.close()
        await executor_server.stop()
        return said

    assert asyncio.run(greet()) == b""


def test_executor_that_says_much_leaves_time_for_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("agent.executors.server.MESSAGE_INTERVAL_S", 3600.0)
    paths = Paths(str(tmp_path))
    heard: list[PassedNote] = []

    async def listen() -> None:
        executor_server = ExecutorServer(paths)
        executor_server.loop = cast(Any, SimpleNamespace(state=life_of(paths, 1).state))
        executor_server.on_framework_message = heard.append
        reader = asyncio.StreamReader()
        reader.feed_data(2 * encode_executor_message(ExecutorNote(b"news")))
        listening = asyncio.create_task(executor_server._listen(1, reader))
        await asyncio.wait({listening}, timeout=0.05)
        listening.cancel()

    asyncio.run(listen())
    assert heard == [PassedNote("f1", "t1", b"news")]
