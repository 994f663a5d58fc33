"""Client for the key-value store of a replicated log: keys, watches, leases and journals.

Use `connect` for a standalone log (`quorate rlog`). A scheduler that stores its state in the
masters' log uses `schedulers.keeper.StateClient`, which has the same methods.
"""

from protocol.errors import Denied, QuorateError, TimedOut
from rlog.client.connection import Connection, connect
from rlog.client.election import Election, Leadership
from rlog.client.journal import Journal, Writer
from rlog.client.keeper import Held, HeldLease, Keeper, StateClient
from rlog.client.mirror import Mirror
from rlog.client.requests import Refusal
from rlog.kv.messages import Change, Condition

__all__ = [
    "Change",
    "Condition",
    "Connection",
    "Denied",
    "Election",
    "Held",
    "HeldLease",
    "Journal",
    "Keeper",
    "Leadership",
    "Mirror",
    "QuorateError",
    "Refusal",
    "StateClient",
    "TimedOut",
    "Writer",
    "connect",
]
