"""Gathering: where the tasks of a group wait for each other, and the directory they share."""

import asyncio
import contextlib
import os
from collections.abc import Mapping
from dataclasses import dataclass, field

from agent.core.state import State, TaskRecord
from agent.disk.walk import remove_tree
from agent.fetcher.extract.archive import Owner
from agent.paths import Paths
from agent.tasks.provisioner import Start
from protocol.model.task import members_of

DIRECTORY = "group"  # in the sandbox of each task
OPEN_TO_ALL = 0o1777  # tasks of several users


@dataclass(slots=True)
class _Gate:
    ready: set[int] = field(default_factory=set)  # those that nobody has to wait for
    left: set[int] = field(default_factory=set)  # those that will not come any more
    opened: asyncio.Event = field(default_factory=asyncio.Event)


class Gathering:
    """Lets no task of a group begin before all can that it needs."""

    def __init__(self) -> None:
        self._gates: dict[int, _Gate] = {}  # by the first launch of the group

    async def wait(self, start: Start, state: State) -> None:
        """Return when all others are as ready as this one, or it is not wanted any more."""
        gate = self._note_ready(start, state)
        waits = [asyncio.ensure_future(each.wait()) for each in (gate.opened, start.unwanted)]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for each in waits:
                each.cancel()

    def leave(self, start: Start, state: State) -> None:
        """This one has begun or never will: the others go on if they can do without it."""
        launch, group = start.launch.launch, start.launch.description.group
        members = members_of(launch, group)
        if group.is_expendable:
            self._note_ready(start, state)
        gate = self._gates.setdefault(members[0], _Gate())
        gate.left.add(launch)
        tasks = (state.tasks.get(each) for each in members if each not in gate.left)
        if all(each is None or each.is_ended for each in tasks):
            del self._gates[members[0]]

    def _note_ready(self, start: Start, state: State) -> _Gate:
        launch = start.launch.launch
        members = members_of(launch, start.launch.description.group)
        gate = self._gates.setdefault(members[0], _Gate())
        gate.ready.add(launch)
        if all(each in gate.ready or _is_past(state, each) for each in members):
            gate.opened.set()
        return gate


def _is_past(state: State, launch: int) -> bool:
    """Whether a member runs or ran, as an agent before this one saw to it, or is done without."""
    record = state.tasks.get(launch)
    if record is None or record.is_started:
        return True
    return record.is_ended and record.description.group.is_expendable


def share_directory(paths: Paths, first: int, owner: Owner) -> str:
    """Make the directory of a group unless it is there; return it. Raises: OSError."""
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
    """Delete what groups shared of which nobody remembers a task."""
    groups = {members_of(each, record.description.group)[0] for each, record in tasks.items()}
    with contextlib.suppress(FileNotFoundError):
        for name in os.listdir(paths.groups):
            if name.isdecimal() and int(name) not in groups:
                remove_tree(paths.group(int(name)))
