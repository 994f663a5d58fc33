"""The start barrier of a task group, and the directory that its tasks share."""

import asyncio
import contextlib
import os
from collections.abc import Mapping
from dataclasses import dataclass, field

from agent.core.state import State, TaskRecord
from agent.disk.walk import remove_tree
from agent.fetcher.extract.archive import Owner
from agent.paths import Paths
from agent.tasks.provisioner import PendingLaunch
from protocol.model.task import members_of

DIRECTORY = "group"  # Mount point in each member's sandbox.
OPEN_TO_ALL = 0o1777  # Used if the members run as different users.


@dataclass(slots=True)
class _Gate:
    ready: set[int] = field(default_factory=set)  # Members that no longer block the others.
    left: set[int] = field(default_factory=set)  # Members that started or failed.
    opened: asyncio.Event = field(default_factory=asyncio.Event)


class GroupBarrier:
    """Holds back the tasks of a group until all required members are ready to start."""

    def __init__(self) -> None:
        self._gates: dict[int, _Gate] = {}  # Keyed by the group's first launch.

    async def wait(self, start: PendingLaunch, state: State) -> None:
        """Wait until all members are ready, or until this launch is cancelled."""
        gate = self._mark_ready(start, state)
        waits = [asyncio.ensure_future(each.wait()) for each in (gate.opened, start.cancelled)]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for each in waits:
                each.cancel()

    def leave(self, start: PendingLaunch, state: State) -> None:
        """Record that a launch started or failed. An expendable member stops blocking the rest."""
        launch, group = start.launch.launch, start.launch.description.group
        members = members_of(launch, group)
        if group.is_expendable:
            self._mark_ready(start, state)
        gate = self._gates.setdefault(members[0], _Gate())
        gate.left.add(launch)
        tasks = (state.tasks.get(each) for each in members if each not in gate.left)
        if all(each is None or each.is_ended for each in tasks):
            del self._gates[members[0]]

    def _mark_ready(self, start: PendingLaunch, state: State) -> _Gate:
        launch = start.launch.launch
        members = members_of(launch, start.launch.description.group)
        gate = self._gates.setdefault(members[0], _Gate())
        gate.ready.add(launch)
        if all(each in gate.ready or _is_past(state, each) for each in members):
            gate.opened.set()
        return gate


def _is_past(state: State, launch: int) -> bool:
    """Return whether a member has started, perhaps before a restart, or is no longer needed."""
    record = state.tasks.get(launch)
    if record is None or record.is_started:
        return True
    return record.is_ended and record.description.group.is_expendable


def share_directory(paths: Paths, first: int, owner: Owner) -> str:
    """Create the shared directory of a group if it is missing, and return its path.

    Raises: OSError.
    """
    path = paths.group(first)
    os.makedirs(path.parent, mode=0o711, exist_ok=True)
    with contextlib.suppress(FileExistsError):
        os.mkdir(path, 0o700)
        if owner is not None:
            os.chown(path, *owner)
    if owner is not None and os.stat(path).st_uid != owner[0]:
        os.chmod(path, OPEN_TO_ALL)
    return str(path)


def clear_directories(paths: Paths, tasks: Mapping[int, TaskRecord]) -> None:
    """Delete the shared directories of groups that have no task in the checkpoint."""
    groups = {members_of(each, record.description.group)[0] for each, record in tasks.items()}
    with contextlib.suppress(FileNotFoundError):
        for name in os.listdir(paths.groups):
            if name.isdecimal() and int(name) not in groups:
                remove_tree(paths.group(int(name)))
