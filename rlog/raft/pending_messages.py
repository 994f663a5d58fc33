"""Outgoing Raft messages that wait until the state they report is on disk."""

from rlog.messages import Appended, RaftMessage


class PendingMessages:
    """A queue of messages, each with the storage version that it depends on."""

    def __init__(self) -> None:
        self._messages: list[tuple[int, str, RaftMessage]] = []

    @property
    def is_waiting(self) -> bool:
        """Whether any message is queued."""
        return bool(self._messages)

    def add(self, version: int, name: str, message: RaftMessage) -> None:
        """Queue a message until `version` is durable."""
        self._messages.append((version, name, message))

    def add_ack(self, version: int, taken: int, name: str, message: Appended) -> None:
        """Queue an acknowledgement, replacing an earlier one that waits for the same write.

        An acknowledgement that the running write will release is kept. Otherwise a steady stream of
        entries would postpone acknowledgements indefinitely.
        """
        if self._messages:
            held_version, held_name, held = self._messages[-1]
            is_covered = (
                isinstance(held, Appended)
                and held.is_match
                and held.term == message.term
                and held_name == name
            )
            if is_covered and held_version > taken:
                self._messages.pop()
        self.add(version, name, message)

    def release(self, durable: int, term: int) -> list[tuple[str, RaftMessage]]:
        """Return the messages that may be sent now. Drop those of an older term."""
        free = [(name, m) for version, name, m in self._messages if version <= durable]
        if free:
            self._messages = [held for held in self._messages if held[0] > durable]
        return [(name, message) for name, message in free if message.term >= term]
