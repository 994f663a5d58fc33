"""Exceptions for I/O, protocol and storage failures, grouped by how the caller should react."""


class QuorateError(Exception):
    """Base class of Quorate's network, protocol and storage errors."""


class Unavailable(QuorateError):
    """A temporary failure. Retry later, possibly on another server."""


class NotLeader(Unavailable):
    """The server is not the leader. `leader` is the leader's address, or empty if it is unknown."""

    def __init__(self, leader: str = "") -> None:
        super().__init__(f"not the leader; the leader is {leader or 'unknown'}")
        self.leader = leader


class Disconnected(Unavailable):
    """The connection closed. The peer may or may not have acted on the last message."""


class TimedOut(Unavailable):
    """No response arrived before the deadline. The request may still have taken effect."""


class Overloaded(Unavailable):
    """A queue is full, so the request was not accepted."""


class Malformed(QuorateError):
    """Data from a peer or a file is not a valid message. Close the peer's connection."""


class BadFrame(Malformed):
    """The bytes are not a valid encoding."""


class TooLarge(Malformed):
    """A message exceeds the current limit on bytes or segments."""


class UnknownMessage(Malformed):
    """A well-formed message has a type that this version does not support."""


class Denied(QuorateError):
    """The server rejected the client or its request. Retrying does not help.

    `code` is the machine-readable reason and `text` is the explanation.
    """

    def __init__(self, code: str, text: str = "") -> None:
        super().__init__(f"{code}: {text}" if text else code)
        self.code = code
        self.text = text


class Broken(QuorateError):
    """A fatal error: the process must stop."""


class CorruptLog(Broken):
    """The log is corrupt or holds data that this version cannot read."""


class DamagedLog(CorruptLog):
    """The log's file is damaged: its bytes differ from those that were written."""


class NewerLog(Broken):
    """The log is intact, but was written by a newer version of Quorate."""


class StorageLost(Broken):
    """The disk failed or is full, so writes are no longer durable."""


class DiskFull(StorageLost):
    """The disk is full. Earlier writes are intact, and writing can resume when space is freed."""


class Diverged(Broken):
    """Two replicas have different states at the same log index."""


Fault = QuorateError  # Alias for programs that use the earlier name.
