"""The definition of a stateful set, which is an app's definition with a few more fields.

Definitions are stored, so a field is never renamed and a new field has a default.
"""

import re
from typing import Literal

from msgspec.structs import asdict, replace

from schedulers.services.definitions.app import App
from schedulers.services.definitions.app_reader import read_app
from schedulers.services.definitions.common import Amount, Count, Part, Seconds
from schedulers.services.definitions.decoding import Json, convert, fields_of
from schedulers.services.definitions.documents import STATEFUL_FIELDS
from schedulers.services.definitions.short_names import expand_app
from schedulers.services.errors import Invalid, TooLarge, located
from schedulers.services.translation.labels import PREFIX

MEMBERS_MAX = 100  # Every member's environment lists all members.
SETS_MAX = 100  # in one request
DEPENDENCIES_MAX = 8
COMMANDS_MAX = 100  # Each one is translated when the set is defined.
_COMMAND_NAME = re.compile(r"[A-Za-z0-9][-_A-Za-z0-9]{0,62}")
# The fields of an app that have no meaning for a set, with the remedy.
REFUSED = {
    "upgradeStrategy": "members restart one at a time; use quorum",
    "unreachableStrategy": "a member waits for its agent until you replace the member",
    "killSelection": "scaling down stops the members with the highest numbers",
    "requirePorts": "every port other than 0 is a host port",
}


class Command(Part, frozen=True):
    """A maintenance command, which runs as a task on one member's agent at a time."""

    name: str
    cmd: str
    cpus: Amount = 0.1
    mem: Amount = 256
    timeout_seconds: Seconds = 0  # for each member. 0: no limit.


class SetDefinition(App, frozen=True):
    """Numbered members that run the same command."""

    quorum: Count | None = None
    start_order: Literal["ordered", "parallel"] = "ordered"
    min_ready_seconds: Seconds = 5
    restart_on_member_change: bool = False
    commands: tuple[Command, ...] = ()

    @property
    def ready_min(self) -> int:
        """The number of other members that must be ready before one member is stopped."""
        return max(self.instances - 1, 0) if self.quorum is None else self.quorum


def read_sets(document: object) -> dict[str, SetDefinition]:
    """Return the sets of a document by their paths in it. Raises: Invalid."""
    listed = document if isinstance(document, list) else [document]
    if not 1 <= len(listed) <= SETS_MAX:
        raise TooLarge("/", f"a request must define between 1 and {SETS_MAX} stateful sets")
    sets: dict[str, SetDefinition] = {}
    for index, each in enumerate(listed):
        path = f"/({index})" if isinstance(document, list) else ""
        with located(path):
            definition = _read_set(fields_of(each))
            if any(other.id == definition.id for other in sets.values()):
                raise Invalid("/id", f"{definition.id} is defined twice")
        sets[path] = definition
    return sets


def check_size(definition: SetDefinition) -> None:
    """Raises: Invalid unless the number of members suits the limit and the quorum."""
    count, quorum = definition.instances, definition.quorum
    if count > MEMBERS_MAX:
        raise Invalid("/instances", f"a stateful set has at most {MEMBERS_MAX} members")
    if quorum and quorum >= count > 0:
        reason = f"with {count} members and a quorum of {quorum}, no member could ever restart"
        raise Invalid("/quorum", f"{reason}; add members or lower the quorum")


def _read_set(fields: Json) -> SetDefinition:
    for name, remedy in REFUSED.items():
        if name in fields:
            raise Invalid(f"/{name}", f"a stateful set does not have this field: {remedy}")
    if "members" in fields:
        raise Invalid("/members", "unknown field; instances is the number of members")
    whole = convert(expand_app(fields), SetDefinition)
    app = read_app({name: value for name, value in fields.items() if name not in STATEFUL_FIELDS})
    definition = replace(whole, **asdict(replace(app, require_ports=True)))
    check_size(definition)
    if not app.has_volumes:
        reason = "a stateful set needs a persistent volume; run a service if there is no data"
        raise Invalid("/container/volumes", reason)
    if app.networks[0].mode != "host":
        raise Invalid("/networks", "the members of a stateful set use the host network")
    if len(app.dependencies) > DEPENDENCIES_MAX:
        raise Invalid("/dependencies", f"at most {DEPENDENCIES_MAX} dependencies are allowed")
    if label := next((each for each in app.labels if each.startswith(PREFIX)), None):
        raise Invalid(f"/labels/{label[:80]}", f"the {PREFIX}* labels apply only to services")
    if len(definition.commands) > COMMANDS_MAX:
        raise TooLarge("/commands", f"at most {COMMANDS_MAX} commands are allowed")
    names: set[str] = set()
    for index, command in enumerate(definition.commands):
        if not _COMMAND_NAME.fullmatch(command.name):
            reason = "use up to 63 ASCII letters, digits, hyphens and underscores"
            raise Invalid(f"/commands({index})/name", f"{reason}, starting with a letter or digit")
        if command.name in names:
            raise Invalid(f"/commands({index})/name", f"{command.name} is defined twice")
        names.add(command.name)
    return definition
