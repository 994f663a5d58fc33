"""How much each principal may have a log do in a time, whatever it asks for at once."""

from collections.abc import Callable
from math import inf

from rlog.kv.messages import (
    AcquireLease,
    AppendRecords,
    Fetched,
    ReleaseLease,
    RenewLease,
    SpaceAnswer,
    SpaceRequest,
    Store,
    Transact,
)
from rlog.kv.packed import LINE, count

BURST_S = 2  # a principal that was silent for so long may ask at once what that allows
WAIT_S_MAX = 1.0  # for an answer, which lies in memory; who owes more is refused
OPERATION_BYTES = 4096  # one operation moves no more
LEASES = (AcquireLease, RenewLease, ReleaseLease)


def count_changed(request: SpaceRequest, size_bytes: int) -> int:
    """Return for how many operations a change counts: its keys or records, or its size."""
    match request:
        case Store():
            changed = request.keys.count(LINE) + 1
        case Transact():
            changed = max(len(request.changes), len(request.conditions))
        case AppendRecords():
            changed = count(request.records)
        case _:
            changed = 1
    return max(1, changed, size_bytes // OPERATION_BYTES)


def count_read(answer: SpaceAnswer, size_bytes: int) -> int:
    """Return for how many operations an answer counts: keys that were asked for, or its size."""
    considered = answer.considered if isinstance(answer, Fetched) else 1
    return max(1, considered, size_bytes // OPERATION_BYTES)


class Allowance:
    """Until when each principal has used up its rates: in the past while it saves, up to a burst.

    What goes beyond them is done, but answered only when it is paid for: so a client waits, and
    nothing has to be asked again or changes its order.
    """

    def __init__(
        self, requests_per_s: int, operations_per_s: int, clock_s: Callable[[], float]
    ) -> None:
        self._request_s, self._operation_s = 1 / requests_per_s, 1 / operations_per_s
        self._clock_s = clock_s
        self._paid_until_s: dict[str, float] = {}

    def permits(self, principal: str, *, is_urgent: bool = False) -> bool:
        """Whether one more request may be done: not too much is owed, or twice that if urgent."""
        owed_s = self._paid_until_s.get(principal, -inf) - self._clock_s()
        return owed_s <= (2 * WAIT_S_MAX if is_urgent else WAIT_S_MAX)

    def charge(self, principal: str, operations: int, *, is_begun: bool = False) -> float:
        """Count a request of so many, or one that was counted for one; return when to answer it."""
        now_s = self._clock_s()
        cost_s = max(self._request_s, operations * self._operation_s)
        if is_begun:
            cost_s -= self._request_s
        owed_s = max(-BURST_S, self._paid_until_s.get(principal, -inf) - now_s) + cost_s
        self._paid_until_s[principal] = now_s + owed_s
        return now_s + min(owed_s, WAIT_S_MAX)
