"""A master's shell whose loop is the test."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.state import State
from master.metrics_hooks import NullMasterHooks
from master.rpc.effects import EffectSender
from master.rpc.handlers import AgentReceiver, FrameworkReceiver
from master.rpc.sessions import Sessions
from protocol.codecs.agent import encode_agent_message
from protocol.codecs.framework import encode_framework_message
from protocol.messages.agent import (
    AgentMessage,
)
from protocol.messages.framework import (
    FrameworkMessage,
    Subscribe,
    Subscribed,
)
from protocol.model.ids import AgentId, FrameworkId
from rlog.apply.command_queue import UNDROPPABLE
from rlog.server.kv_handlers import SpaceReceiver
from tests.unit.master.rpc.fake_connection import RecordedLink

A1, F1 = AgentId("a1"), FrameworkId("fw-1")
REQUESTS_PER_S = 20


@dataclass
class Shell:
    """A master's shell whose loop is the test."""

    submitted: list[Any] = field(default_factory=list)
    outcomes: dict[type, Any] = field(default_factory=dict)  # what commands of a type come to
    waiting: list[Callable[[Any], None]] = field(default_factory=list)
    sessions: Sessions = field(default_factory=Sessions)
    state: State = field(default_factory=State)
    now_s: float = 0.0
    is_full: bool = False  # what may be turned away is

    def __post_init__(self) -> None:
        hooks = NullMasterHooks()
        self.sender = EffectSender(self.sessions, hooks)
        self.sender.begin(3)
        self.agents = AgentReceiver(self.submit, self.sessions, self.sender, hooks)
        say, rates = self.sender.send_kv_response, (REQUESTS_PER_S, 10 * REQUESTS_PER_S)
        spaces = SpaceReceiver(self.submit, self.query, say, *rates, lambda: self.now_s)
        self.frameworks = FrameworkReceiver(self.submit, self.sessions, self.sender, spaces, hooks)

    def query(self, view: Callable[[State], Any], done: Callable[[Any], None]) -> None:
        done(view(self.state))

    def submit(
        self, command: Any, done: Callable[[Any], None] | None = None, size_bytes: int = 512
    ) -> None:
        if self.is_full and size_bytes != UNDROPPABLE:
            return
        self.submitted.append(command)
        if done is None:
            return
        if type(command) in self.outcomes:
            done(self.outcomes[type(command)])
        else:
            self.waiting.append(done)

    def agent(self, link: RecordedLink, message: AgentMessage) -> None:
        self.agents.received(link, encode_agent_message(message), 0)

    def call(self, link: RecordedLink, message: FrameworkMessage) -> None:
        self.frameworks.received(link, encode_framework_message(message), 0)

    def subscribed(self, name: str = "web") -> RecordedLink:
        link = RecordedLink(name)
        self.frameworks.connected(link)
        self.outcomes[SubscribeFramework] = Subscribed(1, F1)
        self.call(link, Subscribe(1, name=name))
        return link


def play(act: Callable[[Shell], None], shell: Shell | None = None) -> Shell:
    """Act on a shell inside an event loop and let what it said leave."""
    shell = shell or Shell()

    async def run() -> None:
        act(shell)
        await asyncio.sleep(0)
        await asyncio.sleep(0)

    asyncio.run(run())
    return shell
