"""Limit each principal's rate of key-value requests and operations."""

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

BURST_S = 2  # An idle principal can save up this many seconds of its rate.
# The longest delay of a response, which is held in memory. Beyond it, requests are refused.
WAIT_S_MAX = 1.0
OPERATION_BYTES = 4096  # Every 4 KiB of a message counts as at least one operation.
LEASES = (AcquireLease, RenewLease, ReleaseLease)


def count_changed(request: SpaceRequest, size_bytes: int) -> int:
    """Return a write's cost in operations, by its number of keys or records or by its size."""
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
    """Return a response's cost in operations, by the number of keys requested or by its size."""
    considered = answer.considered if isinstance(answer, Fetched) else 1
    return max(1, considered, size_bytes // OPERATION_BYTES)


class RateLimiter:
    """A token bucket per principal, stored as the time up to which its rate has been spent.

    A request above the rate is executed, but its response is delayed. This slows the client down
    without causing retries or reordering.
    """

    def __init__(
        self, requests_per_s: int, operations_per_s: int, clock_s: Callable[[], float]
    ) -> None:
        self._request_s, self._operation_s = 1 / requests_per_s, 1 / operations_per_s
        self._clock_s = clock_s
        self._paid_until_s: dict[str, float] = {}

    def permits(self, principal: str, *, is_urgent: bool = False) -> bool:
        """Return whether the principal's debt allows a request. Urgent ones may incur twice as
        much.
        """
        owed_s = self._paid_until_s.get(principal, -inf) - self._clock_s()
        return owed_s <= (2 * WAIT_S_MAX if is_urgent else WAIT_S_MAX)

    def charge(self, principal: str, operations: int, *, is_begun: bool = False) -> float:
        """Charge a request and return the time at which to respond.

        With `is_begun`, the request was already charged as one operation and only the rest is
        added.
        """
        now_s = self._clock_s()
        cost_s = max(self._request_s, operations * self._operation_s)
        if is_begun:
            cost_s -= self._request_s
        owed_s = max(-BURST_S, self._paid_until_s.get(principal, -inf) - now_s) + cost_s
        self._paid_until_s[principal] = now_s + owed_s
        return now_s + min(owed_s, WAIT_S_MAX)
