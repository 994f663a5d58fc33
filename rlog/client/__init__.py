"""A client of a log that runs by itself: keys, transactions, watches, leases and journals in it."""

from protocol.errors import Denied, TimedOut
from rlog.client.connection import Connection, connect
from rlog.client.election import Election, Leadership
from rlog.client.journal import Journal, Writer
from rlog.client.keeper import Held, Keeper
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
    "Journal",
    "Keeper",
    "Leadership",
    "Mirror",
    "Refusal",
    "TimedOut",
    "Writer",
    "connect",
]
