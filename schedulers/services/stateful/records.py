"""The stored state of stateful sets. A field is never renamed, and a new field has a default."""

import posixpath
from typing import Literal

from schedulers.sdk import Record
from schedulers.services.claims import name_claim
from schedulers.services.stateful.definition import SetDefinition

# The instance groups of services start with a slash, so these groups never collide with them.
GROUP_PREFIX = "stateful:"


class Address(Record, frozen=True):
    """The place of a member, which changes only when the member is replaced."""

    agent_id: str
    hostname: str
    host: str  # The host name or IP address at which the ports are reached.
    ports: dict[str, int]


class Member(Record, frozen=True):
    """One numbered member."""

    is_placed: bool = False
    address: Address | None = None  # During a replacement it is still the old address.
    replaced: Address | None = None  # The address of the predecessor that last held data.
    version: str = ""  # The version that it was last started with. Empty: it is not started.
    is_proven: bool = False  # It has been ready with that version.
    has_joined: bool = False  # It has been ready with its current volumes.
    restarts: int = 0  # The number of requested restarts, which is a part of the version.


class Result(Record, frozen=True):
    """The end of a command on one member."""

    index: int
    task_id: str
    is_success: bool
    message: str


class Run(Record, frozen=True):
    """A command that runs member by member."""

    number: int
    name: str
    arguments: tuple[str, ...]
    pending: tuple[int, ...]  # The members that it has not finished on.
    results: tuple[Result, ...] = ()
    state: Literal["running", "succeeded", "failed", "canceled"] = "running"


class StatefulSet(Record, frozen=True):
    """A definition and its members. Members beyond `instances` are stopped and keep their data."""

    definition: SetDefinition
    revision: str  # It changes with the definition's tasks, but not with a release of Quorate.
    members: tuple[Member, ...] = ()
    run: Run | None = None  # The latest command.
    is_forced: bool = False  # The running update restarts members that are not ready at once.
    is_removing: bool = False

    @property
    def id(self) -> str:
        """The id, such as `/shop/db`."""
        return self.definition.id

    @property
    def group(self) -> str:
        """The group of the members' instances."""
        return GROUP_PREFIX + self.id

    @property
    def active(self) -> tuple[Member, ...]:
        """The members that should run."""
        return self.members[: self.definition.instances]

    @property
    def command_instance(self) -> str:
        """The name of the instance that runs a command."""
        return f"{self.id[1:]}.command"

    def instance_name(self, index: int) -> str:
        """Return the name of a member's instance, such as `shop/db-0`."""
        return f"{self.id[1:]}-{index}"

    def member_name(self, index: int) -> str:
        """Return a member's name, such as `db-0`."""
        return posixpath.basename(self.instance_name(index))


def set_claims(definition: SetDefinition) -> list[str]:
    """Return the claims to the DNS names of a set and of its members."""
    name = posixpath.basename(definition.id)
    members = (f"{definition.id}/{name}-{index}" for index in range(definition.instances))
    return list(map(name_claim, (definition.id, *members))) if definition.port_entries else []
