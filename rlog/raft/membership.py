"""Entry kinds and configurations. A configuration takes effect as soon as it is appended."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass

PAYLOAD, NOOP, CONFIGURATION, BOOTSTRAP = 0, 1, 2, 3  # The first byte of every command.
MEMBERS_MAX = 15  # Voters and learners together. The leader sends each of them the whole log.


def kind_of(command: bytes) -> int:
    """Return the kind of a log entry."""
    return command[0]


def is_known(command: bytes) -> bool:
    """Whether this version knows the kind of a log entry."""
    return bool(command) and command[0] <= BOOTSTRAP


def payload_command(payload: bytes) -> bytes:
    """Return the command that carries an application payload."""
    return b"\x00" + payload


def noop_command() -> bytes:
    """Return the no-op with which a new leader commits the entries of earlier terms."""
    return bytes((NOOP,))


def configuration_command(voters: Iterable[str], learners: Iterable[str] = ()) -> bytes:
    """Return the command that sets the members, as `voters` or `voters;learners`."""
    names = ",".join(sorted(voters))
    learning = ",".join(sorted(learners))
    return bytes((CONFIGURATION,)) + (f"{names};{learning}" if learning else names).encode()


def bootstrap_command(cluster_id: str) -> bytes:
    """Return the command that assigns the cluster id."""
    return bytes((BOOTSTRAP,)) + cluster_id.encode()


def names_of(text: str) -> tuple[str, ...]:
    """Split a comma-separated list of names, which may be empty."""
    return tuple(filter(None, text.split(",")))


def members_of(command: bytes) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the voters and the learners of a configuration command."""
    voters, _, learners = command[1:].decode().partition(";")
    return names_of(voters), names_of(learners)


@dataclass(frozen=True, slots=True)
class Configuration:
    """The members from a log index on. Index 0 stands for the initial voters."""

    index: int
    voters: tuple[str, ...]
    learners: tuple[str, ...] = ()  # Learners receive the log but do not vote.

    @property
    def members(self) -> tuple[str, ...]:
        """The voters and the learners."""
        return (*self.voters, *self.learners)

    @property
    def majority(self) -> int:
        """The size of a quorum."""
        return len(self.voters) // 2 + 1

    def is_quorum(self, names: Collection[str]) -> bool:
        """Whether the names include a majority of the voters."""
        return sum(name in names for name in self.voters) >= self.majority

    def is_unanimous(self, names: Collection[str]) -> bool:
        """Whether the names include every voter."""
        return all(name in names for name in self.voters)

    def agreed(self, values: dict[str, int]) -> int:
        """Return the highest value that a majority of the voters has reached."""
        reached = sorted([values.get(name, 0) for name in self.voters])
        return reached[(len(reached) - 1) // 2]


class Membership:
    """The history of configurations, oldest first, so that a truncation can undo a change."""

    def __init__(self, initial: Configuration) -> None:
        self._history = [initial]

    @property
    def newest(self) -> Configuration:
        """The configuration in force, committed or not."""
        return self._history[-1]

    def at(self, index: int) -> Configuration:
        """Return the configuration that was in force at a committed index."""
        return next(c for c in reversed(self._history) if c.index <= index)

    def append(self, index: int, command: bytes) -> None:
        """Apply a configuration entry."""
        assert index > self.newest.index
        self._history.append(Configuration(index, *members_of(command)))

    def truncate(self, index: int) -> None:
        """Undo the configurations from `index` on."""
        while self.newest.index >= index:
            self._history.pop()

    def install(self, configuration: Configuration, index: int, *, is_continued: bool) -> None:
        """Restart the history at a snapshot. Keep later configurations if the log continues it."""
        later = [c for c in self._history if c.index > index] if is_continued else []
        self._history = [configuration, *later]


# Election timeouts for which a leader keeps replicating to a removed member. A member that misses
# them learns of its removal when it requests votes.
REMOVAL_TIMEOUTS = 10


@dataclass(frozen=True, slots=True)
class PendingRemoval:
    """A removed member that has not acknowledged its removal yet."""

    index: int  # The index of the first configuration without the member.
    until_s: float

    def is_over(self, match: int, now_s: float) -> bool:
        """Whether the member holds the removal entry, or the wait has timed out."""
        return match >= self.index or now_s >= self.until_s
