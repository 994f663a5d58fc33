"""Implementation of `quorate replay`, which rebuilds the state at any retained log position."""

import json
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict
from typing import Any

from master.core.reservations.view import (
    view_bookings,
    view_operations,
    view_reservations,
    view_volumes,
)
from master.core.state import State
from master.core.views.listings import (
    view_agents,
    view_frameworks,
    view_policies,
    view_quotas,
    view_roles,
    view_tasks,
    view_windows,
)
from protocol.errors import CorruptLog
from protocol.messages.operator import (
    AgentView,
    BookingView,
    FrameworkView,
    OperationView,
    PolicyView,
    QuotaView,
    ReservationView,
    RoleView,
    TaskView,
    VolumeView,
    WindowView,
)
from protocol.parsing.numbers import is_integer
from protocol.support.tables import Column, print_table
from quorate.cli.commands.log.log_types import AnyState, LogType, log_type_of_archive
from quorate.cli.commands.log.sources import LogSource
from quorate.cli.output.durations import format_time, parse_time
from quorate.cli.output.json_views import PLAIN
from quorate.cli.output.progress import Advance, progress
from quorate.cli.output.tables import COLUMNS, STYLES
from quorate.cli.target import CommandError, MisuseError
from rlog.kv.reads import SpaceView, view_spaces
from rlog.log import Committed
from rlog.storage.readonly import ReadOnlyLog, open_readonly

# A view type and the function that builds its views from a state.
List = tuple[type, Callable[[Any], Sequence[Any]]]
SPACE_COLUMNS = (
    Column("SPACE", lambda v, _: v.space, shrinks=True),
    Column("OWNER", lambda v, _: v.owner or "-", shrinks=True),
    Column("REVISION", lambda v, _: str(v.revision), is_number=True),
    Column("KEYS", lambda v, _: str(v.keys), is_number=True),
    Column("BYTES", lambda v, _: str(v.size_bytes), is_number=True),
    Column("LEASES", lambda v, _: str(v.leases), is_number=True),
    Column("JOURNALS", lambda v, _: str(v.journals), is_number=True),
)
SPACES: Mapping[str, List] = {"spaces": (SpaceView, lambda state: view_spaces(state.spaces))}
LISTS: Mapping[str, List] = {
    "frameworks": (FrameworkView, lambda state: view_frameworks(state, is_all=True)),
    "agents": (AgentView, view_agents),
    "tasks": (TaskView, lambda state: view_tasks(state, is_all=True)),
    "roles": (RoleView, view_roles),
    "quotas": (QuotaView, view_quotas),
    "policies": (PolicyView, view_policies),
    "reservations": (ReservationView, view_reservations),
    "volumes": (VolumeView, view_volumes),
    "bookings": (BookingView, view_bookings),
    "windows": (WindowView, view_windows),
    "operations": (OperationView, view_operations),
    **SPACES,
}


@contextmanager
def open_masters_log(directory: str) -> Iterator[ReadOnlyLog]:
    """Open the log in a master's data directory. Raises: CorruptLog, MisuseError."""
    with open_readonly(directory) as archive:
        if not archive.summary.last:
            raise MisuseError(f"{directory} holds no entries yet")
        if not archive.summary.is_replicated:
            raise MisuseError(
                f"{directory} holds the log of {archive.summary.identity.name}, not of a master"
            )
        yield archive


class Replay:
    """Applies entries to a state that starts from a snapshot or is empty."""

    def __init__(self, kind: LogType, content: bytes | None, index: int) -> None:
        """`content` is the snapshot taken at entry `index`, or None for an empty state."""
        self.kind = kind
        self._machine = kind.machine
        self.state: AnyState = (
            self._machine.empty() if content is None else self._machine.load(content)
        )
        self.index = index
        self.events = 0  # The number of events applied so far.
        self.until_ns: int | None = None  # Entries with a later timestamp are not applied.
        self.digest_every = 0  # The number of events between printed digests.
        self.on_event: Callable[[Any], None] | None = None  # Called after each applied event.

    @classmethod
    def of_archive(cls, archive: ReadOnlyLog) -> "Replay":
        """Start from a data directory's snapshot. Raises: CorruptLog."""
        content = archive.snapshot_content()
        return cls(log_type_of_archive(archive), content, archive.summary.snapshot.index)

    def run(self, payloads: Iterable[Committed], on_entry: Advance) -> None:
        """Apply the payloads that follow the snapshot. Raises: CorruptLog."""
        for entry in payloads:
            if not self._apply_entry(entry):
                return
            self.index = entry.index
            on_entry(entry.index)

    def dump(self) -> bytes:
        """Serialize the state in the snapshot format."""
        content: bytes = self._machine.dump(self.state)
        return content

    def _apply_entry(self, entry: Committed) -> bool:
        stamp_ns, events = self._machine.decode(entry.payload)
        if self.until_ns is not None and stamp_ns > self.until_ns:
            return False
        self.state.now_ns = stamp_ns
        try:
            for event in events:
                self._machine.apply(self.state, event)
                if self.on_event is not None:
                    self.on_event(event)
        except Exception as error:
            raise CorruptLog(f"entry {entry.index} cannot be applied: {error!r}") from error
        before, self.events = self.events, self.events + len(events)
        if self.digest_every and before // self.digest_every < self.events // self.digest_every:
            sys.stdout.write(f"{entry.index} {self.events} {self.kind.digest(self.state)}\n")
        return True


def replay(source: LogSource, until: str, digest_every: int, form: str) -> None:
    """Replay a log up to a point and print the state. Raises: CommandError, CorruptLog."""
    last, until_ns = _parse_until(until, source)
    replayed = Replay(source.kind, source.content, source.index)
    replayed.until_ns, replayed.digest_every = until_ns, digest_every
    if until_ns is not None and replayed.state.now_ns > until_ns:
        raise _too_early(source, format_time(replayed.state.now_ns))
    with progress("entries", source.index + 1, last) as advance:
        replayed.run(source.payloads(last), advance)
    _show_state(replayed, form)
    if source.last > source.committed and not until:
        sys.stderr.write(
            f"quorate: this replica does not know whether the later entries are committed; "
            f"--until {source.last} applies them too\n"
        )


def _parse_until(until: str, source: LogSource) -> tuple[int, int | None]:
    """Return the index of the last entry to apply and the time limit, if any.

    Raises: CommandError.
    """
    if not until:
        return source.committed, None
    if is_integer(until):
        if int(until) > source.last:
            raise MisuseError(f"--until: the log ends at entry {source.last}")
        if int(until) < source.index:
            raise _too_early(source, f"entry {source.index}")
        return int(until), None
    return source.committed, parse_time("--until", until, is_last=True)


def _too_early(source: LogSource, first: str) -> CommandError:
    return CommandError(
        f"--until: this log begins with the snapshot of entry {source.index}; "
        f"the earliest state it has is that of {first}"
    )


def _show_state(replayed: Replay, form: str) -> None:
    state = replayed.state
    lists = LISTS if isinstance(state, State) else SPACES
    found = {name: (kind, view(state)) for name, (kind, view) in lists.items()}
    show_lists(found, replayed.index, state.now_ns, replayed.kind.digest(state), form)


def show_lists(
    lists: Mapping[str, tuple[type, Sequence[Any]]],
    index: int,
    stamp_ns: int,
    digest: str | None,
    form: str,
) -> None:
    """Print the views of a replayed state. A filtered state has no digest."""
    if form == "json":
        found: dict[str, Any] = {"index": index, "stamp_ns": stamp_ns, "digest": digest}
        for name, (kind, views) in lists.items():
            plain = asdict if kind is SpaceView else PLAIN[kind]
            found[name] = [plain(each) for each in views]
        sys.stdout.write(json.dumps(found, indent=2) + "\n")
        return
    for kind, views in lists.values():
        if views:
            columns = SPACE_COLUMNS if kind is SpaceView else COLUMNS[kind]
            print_table(columns, views, stamp_ns, STYLES)
    when = format_time(stamp_ns) if stamp_ns else "the beginning"
    summary = f"state {digest}" if digest else "only the roles that you may view are shown"
    sys.stdout.write(f"entry {index}, {when}\n{summary}\n")
