"""An executor's link: it says everything until it is heard, and ends when it is told to."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

from protocol.codecs.executor import decode_executor_message, encode_executor_message
from protocol.messages.executor import (
    ExecutorAcknowledge,
    ExecutorMessage,
    ExecutorStatus,
    ExecutorSubscribed,
    KillInExecutor,
    LaunchInExecutor,
    ShutdownExecutor,
    SubscribeExecutor,
)
from protocol.messages.values import Execution, TaskDescription, TaskState
from protocol.transport.streams import read_content
from schedulers.executor import SOCKET, Executor, Link, TaskResult
from schedulers.executor_session import WINDOW

S_MAX = 30.0


class Echo(Executor):
    """Finishes with its data; what has none goes on until it is killed."""

    async def run(self, task: TaskDescription) -> str:
        if not task.execution.data:
            await asyncio.Event().wait()
        return task.execution.data.decode()


class FakeAgent:
    """Takes one connection after the other."""

    def __init__(self) -> None:
        self._met: asyncio.Queue[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = (
            asyncio.Queue()
        )
        self._reader: asyncio.StreamReader
        self._writer: asyncio.StreamWriter

    async def met(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await self._met.put((reader, writer))

    async def subscribe(self, subscribed=None) -> SubscribeExecutor:
        """Welcome the executor on its next connection; return what it said first."""
        self._reader, self._writer = await self._met.get()
        message = await self.hear()
        assert isinstance(message, SubscribeExecutor)
        self.say(subscribed or ExecutorSubscribed("a1", "f1", "e1"))
        return message

    def say(self, *messages: ExecutorMessage) -> None:
        self._writer.write(b"".join(map(encode_executor_message, messages)))

    async def hear(self) -> ExecutorMessage:
        return decode_executor_message(await read_content(self._reader))

    async def told(self, count: int) -> list[tuple[int, int, TaskState, str]]:
        """Return the next statuses."""
        statuses = [await self.hear() for _ in range(count)]
        return [
            (each.launch, each.sequence, each.state, each.message)
            for each in statuses
            if isinstance(each, ExecutorStatus)
        ]

    async def leave(self) -> None:
        self._writer.close()
        await self._writer.wait_closed()


def launch(number: int, data: str = "") -> LaunchInExecutor:
    execution = Execution(executor="e1", data=data.encode())
    return LaunchInExecutor(number, TaskDescription(f"t{number}", execution=execution))


def serve(path: Path, scene: Callable[[FakeAgent], Awaitable[None]]) -> None:
    """Play a scene with an executor, which has to end by itself after it."""

    async def main() -> None:
        agent = FakeAgent()
        server = await asyncio.start_unix_server(agent.met, path / SOCKET)
        environment = {"QUORATE_EXECUTOR_TOKEN": "secret", "QUORATE_SANDBOX": str(path)}
        async with asyncio.timeout(S_MAX), server:
            serving = asyncio.create_task(Link(Echo(), environment).serve())
            await scene(agent)
            await serving
            await agent.leave()

    asyncio.run(main())


def test_executor_repeats_what_was_not_acknowledged(tmp_path: Path) -> None:
    async def scene(agent: FakeAgent) -> None:
        assert await agent.subscribe() == SubscribeExecutor("secret", ())
        agent.say(launch(1, "hello"), launch(1, "hello"))
        running, finished = (1, 1, TaskState.RUNNING, ""), (1, 2, TaskState.FINISHED, "hello")
        assert await agent.told(2) == [running, finished]
        agent.say(ExecutorAcknowledge(1, 1))
        await agent.leave()
        assert await agent.subscribe() == SubscribeExecutor("secret", (1,))
        assert await agent.told(1) == [finished]
        agent.say(ExecutorAcknowledge(1, 2), ShutdownExecutor())

    serve(tmp_path, scene)


def test_task_that_is_killed_before_its_first_step_has_an_end(tmp_path: Path) -> None:
    async def scene(agent: FakeAgent) -> None:
        await agent.subscribe()
        agent.say(launch(1), KillInExecutor(1))
        assert (await agent.told(2))[-1] == (1, 2, TaskState.KILLED, "")
        agent.say(ExecutorAcknowledge(1, 2), ShutdownExecutor())

    serve(tmp_path, scene)


def test_executor_that_is_shut_down_waits_until_its_last_words_are_heard(tmp_path: Path) -> None:
    async def scene(agent: FakeAgent) -> None:
        await agent.subscribe()
        agent.say(launch(1))
        await agent.told(1)
        agent.say(ShutdownExecutor())
        assert await agent.told(1) == [(1, 2, TaskState.KILLED, "")]
        await agent.leave()
        await agent.subscribe()
        await agent.told(2)
        agent.say(ExecutorAcknowledge(1, 2))

    serve(tmp_path, scene)


def test_statuses_wait_in_the_executor_until_the_agent_acknowledges(tmp_path, monkeypatch):
    async def run(self, task):
        for number in range(200):
            self.link.progress(task, str(number))
        return TaskResult(data=bytes(1 << 20))

    async def scene(agent):
        await agent.subscribe()
        agent.say(launch(1))
        heard = await agent.told(WINDOW)
        await agent.leave()
        await agent.subscribe()
        assert await agent.told(WINDOW) == heard
        while len(heard) < 202:
            agent.say(ExecutorAcknowledge(1, len(heard) - WINDOW + 1))
            heard += await agent.told(1)
        assert [each[3] for each in heard[1:-1]] == [str(number) for number in range(200)]
        assert heard[-1][2:] == (
            TaskState.FAILED,
            "ValueError: the status has 1048576 bytes of data, at most 393216 are allowed",
        )
        agent.say(ExecutorAcknowledge(1, 202), ShutdownExecutor())

    monkeypatch.setattr(Echo, "run", run)
    serve(tmp_path, scene)
