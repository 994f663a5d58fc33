"""Connects the agent's core and its codec to the state machine loop over the local log."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import TypeAlias

import msgspec

from agent.codec import decode_checkpoint_batch, encode_checkpoint_batch
from agent.core import deadlines, machine
from agent.core.effects import Effect
from agent.core.events import CheckpointBatch, CheckpointEvent
from agent.core.machine import Command
from agent.core.state import GRACE_NS, State, TaskRecord
from agent.core.status_updates import Inventory, Outcome, TakeOver, Tick
from protocol.errors import CorruptLog, QuorateError
from protocol.messages.values import TASK_TOTALS_UNSET
from rlog.apply.loop import ApplyLoop
from rlog.core.snapshot_keys import check_keys

DUMP_VERSION = 1

CheckpointLoop: TypeAlias = ApplyLoop[State, Command, CheckpointEvent, Effect, Inventory]


class Checkpoint:
    """The state machine that the agent's loop drives."""

    def __init__(self, kill_grace_ns: int = GRACE_NS) -> None:
        """`kill_grace_ns` is the grace period if neither the task nor the kill specifies one."""
        self._kill_grace_ns = kill_grace_ns

    def empty(self) -> State:
        return State(grace_ns=self._kill_grace_ns)

    def decide(self, state: State, command: Command, now_ns: int) -> Outcome:
        return machine.decide(state, command, now_ns)

    def apply(self, state: State, event: CheckpointEvent) -> None:
        machine.apply(state, event)

    def apply_soft(self, state: State, event: object) -> None:
        machine.apply_soft(state, event)

    def drop_soft(self, state: State) -> None:
        machine.drop_soft(state)

    def take_over(self, term: int, address: str) -> Command:
        return TakeOver()

    def tick(self) -> Command:
        return Tick()

    def due(self, state: State) -> int | None:
        return deadlines.due(state)

    def encode(self, stamp_ns: int, events: Sequence[CheckpointEvent]) -> bytes:
        return encode_checkpoint_batch(CheckpointBatch(stamp_ns, tuple(events)))

    def decode(self, content: bytes) -> tuple[int, Sequence[CheckpointEvent]]:
        batch = decode_checkpoint_batch(content)
        return batch.stamp_ns, batch.events

    def dump(self, state: State) -> bytes:
        tasks = {launch: _without_totals(record) for launch, record in state.tasks.items()}
        return bytes([DUMP_VERSION]) + msgspec.msgpack.encode(
            replace(state, tasks=tasks, retry_ns=0, checked={}, awaited={}, leaderless_ns=0)
        )

    def load(self, content: bytes) -> State:
        if content[:1] != bytes([DUMP_VERSION]):
            raise CorruptLog(f"snapshot version {content[:1].hex()} is not {DUMP_VERSION}")
        try:
            check_keys(content[1:], State)
            state = msgspec.msgpack.decode(content[1:], type=State)
        except (msgspec.DecodeError, ValueError) as error:
            raise CorruptLog(f"the snapshot cannot be read: {error}") from error
        state.grace_ns = self._kill_grace_ns
        return state


def _without_totals(record: TaskRecord) -> TaskRecord:
    """Drop an ended task's totals, with which release 0.1.0 would refuse the snapshot.

    They are lost only if the agent also restarts before a master acknowledges the status.
    """
    if not record.newest.usage.is_measured:
        return record
    newest = replace(record.newest, usage=TASK_TOTALS_UNSET)
    return replace(record, newest=newest, pending=[*record.pending[:-1], newest])


async def submit(loop: CheckpointLoop, command: Command) -> object:
    """Submit a command and return the core's reply.

    Raises: Fault if the command could not be decided or committed.
    """
    answered: asyncio.Future[object] = asyncio.get_running_loop().create_future()

    def answer(reply: object) -> None:
        if not answered.done():
            answered.set_result(reply)

    loop.submit(command, answer)
    reply = await answered
    if isinstance(reply, QuorateError):
        raise reply
    return reply
