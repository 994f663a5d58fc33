"""A job in memory, with one byte for the state of each of its elements."""

import bisect
from collections.abc import Iterator, Sequence
from enum import IntEnum

from schedulers.batch.arrays import parse_array
from schedulers.batch.definition import estimate_spec_bytes, need_of
from schedulers.batch.records import JobRecord

RETRYING_MAX = 1000  # An array with this many elements in their retry delay starts no others.
COUNTERS_BYTES = 80  # of a stored run without its attempts


class State(IntEnum):
    """The state of an element. The numbers of the ended states are stored."""

    QUEUED = 0
    SUCCEEDED = 1
    FAILED = 2
    CANCELLED = 3
    RUNNING = 4
    RETRYING = 5

    @property
    def is_ended(self) -> bool:
        """Whether the element will not run again."""
        return State.SUCCEEDED <= self <= State.CANCELLED


class Job:
    """A single job has one element. An element's position counts from 0, unlike its index."""

    __slots__ = ("counts", "id", "indexes", "listed", "need", "record", "states")

    def __init__(self, job_id: int, record: JobRecord) -> None:
        self.id, self.record = job_id, record
        array = record.definition.array
        self.indexes: Sequence[int] = parse_array(str(array)) if array else (0,)
        self.need = need_of(record.definition)
        self.states = bytearray(len(self.indexes))
        self.counts = [len(self.indexes), 0, 0, 0, 0, 0]  # by state
        self.listed = 0  # The number of elements that its owner's queue counts.

    @property
    def is_array(self) -> bool:
        """Whether the job was submitted with indexes."""
        return bool(self.record.definition.array)

    @property
    def reserved_bytes(self) -> int:
        """The room that it needs for its spec, its results and its retries, beyond its record."""
        definition, elements = self.record.definition, len(self.states)
        retrying = min(elements, RETRYING_MAX) if definition.retries else 0
        return estimate_spec_bytes(definition) + elements + retrying * COUNTERS_BYTES

    @property
    def unfinished(self) -> int:
        """The number of elements that have not ended."""
        return self.counts[State.QUEUED] + self.counts[State.RUNNING] + self.counts[State.RETRYING]

    @property
    def ready(self) -> int:
        """The number of elements that may start now."""
        if self.counts[State.RETRYING] >= RETRYING_MAX:
            return 0
        queued, limit = self.counts[State.QUEUED], self.record.definition.max_parallel
        return min(queued, limit - self.counts[State.RUNNING]) if limit else queued

    @property
    def state(self) -> State:
        """The state of the whole job. It has succeeded only if all of its elements have."""
        order = (State.RUNNING, State.QUEUED, State.RETRYING, State.FAILED, State.CANCELLED)
        return next((each for each in order if self.counts[each]), State.SUCCEEDED)

    def set_state(self, position: int, state: State) -> None:
        """Change the state of one element."""
        self.counts[self.states[position]] -= 1
        self.counts[state] += 1
        self.states[position] = state

    def recount(self) -> None:
        """Update `counts` after a direct change of `states`."""
        self.counts = [self.states.count(each) for each in State]

    def positions_in(self, state: State) -> Iterator[int]:
        """Yield the positions of the elements that have this state, in ascending order."""
        position = -1
        while (position := self.states.find(state, position + 1)) >= 0:
            yield position

    def position_of(self, index: int) -> int | None:
        """Return the position of the element with this index, if there is one."""
        position = bisect.bisect_left(self.indexes, index)
        is_found = position < len(self.indexes) and self.indexes[position] == index
        return position if is_found else None

    def element_id(self, position: int) -> str:
        """Return `12` for a single job and `12.3` for an element. It also names the instance."""
        return f"{self.id}.{self.indexes[position]}" if self.is_array else str(self.id)
