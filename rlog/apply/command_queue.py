"""The queue of commands that wait to be decided, bounded in count and bytes."""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Generic

from protocol.support.records import record
from rlog.core.state_machine import C

Done = Callable[[Any], None]
# The size of a command that must not be dropped, because its sender would not retry it. Such
# commands are bounded by the number of connections.
UNDROPPABLE = 0


@dataclass(frozen=True, slots=True)
class LoopLimits:
    """Limits on the command queue and on the work of one event-loop iteration."""

    queue_commands_max: int = 16_384  # About a second of work; more would only add latency.
    queue_bytes_max: int = 64 << 20
    batch_commands_max: int = 256  # Keeps an iteration well below the heartbeat interval.
    batch_bytes_max: int = 64 << 10  # Likewise for large commands: about 200 launches, or 20 ms.
    tick_s_min: float = 0.01  # Prevents spinning on a deadline that cannot be met.
    tick_s_max: float = 5.0  # Bounds the delay that a wall-clock step can cause.


@record
class Queued(Generic[C]):
    """A queued command and the callback for its result."""

    command: C
    done: Done | None
    size_bytes: int


class CommandQueue(Generic[C]):
    """Hold commands in decision order and hand them out in batches."""

    def __init__(self, limits: LoopLimits) -> None:
        self._limits = limits
        self._waiting: deque[Queued[C]] = deque()
        self._bytes = 0
        self._isolated = 0

    def __len__(self) -> int:
        return len(self._waiting)

    def offer(self, queued: Queued[C]) -> bool:
        """Append a command. Return False if the queue is full and the command is droppable."""
        if queued.size_bytes != UNDROPPABLE and (
            len(self._waiting) >= self._limits.queue_commands_max
            or self._bytes + queued.size_bytes > self._limits.queue_bytes_max
        ):
            return False
        self._waiting.append(queued)
        self._bytes += queued.size_bytes
        return True

    def put_back(self, batch: Sequence[Queued[C]], *, is_singly: bool = False) -> None:
        """Return commands to the front. With `is_singly`, retry each alone to find a bad one."""
        self._waiting.extendleft(reversed(batch))
        self._bytes += sum(queued.size_bytes for queued in batch)
        if is_singly:
            self._isolated += len(batch)

    def take_batch(self) -> list[Queued[C]]:
        """Remove and return the next batch, which has at least one command if any is queued."""
        batch: list[Queued[C]] = []
        size_bytes = 0
        commands_max = 1 if self._isolated else self._limits.batch_commands_max
        while self._waiting and len(batch) < commands_max:
            more_bytes = self._waiting[0].size_bytes
            if batch and size_bytes + more_bytes > self._limits.batch_bytes_max:
                break
            size_bytes += more_bytes
            batch.append(self._waiting.popleft())
        self._bytes -= size_bytes
        self._isolated = max(0, self._isolated - len(batch))
        return batch

    def take_all(self) -> list[Queued[C]]:
        """Remove and return all commands."""
        waiting = list(self._waiting)
        self._waiting.clear()
        self._bytes = self._isolated = 0
        return waiting
