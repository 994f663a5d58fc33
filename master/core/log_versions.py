"""The log version that each event, and each field that was added to an event, requires.

A field is named by its path from the event. It requires its version only while it is not empty, so
an event without new fields stays readable by an older release.
"""

from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import Any

from master.core import events
from rlog.core.versions import FIRST

VERSION = 3

_EVENTS_OF_VERSION_2 = (
    events.UserAdded,
    events.UserRotated,
    events.UserRemoved,
    events.GroupsSet,
    events.RulesEnforced,
    events.JoinTokenCreated,
    events.JoinTokenRemoved,
    events.AgentJoined,
    events.AuditRecorded,
)
_EVENTS_OF_VERSION_3 = (
    events.SecretSet,
    events.SecretRemoved,
    events.SecretsReencrypted,
    events.ContentStored,
    events.ContentUsed,
    events.ContentRemoved,
)

# In a path, `[]` stands for every element of a list.
FIELDS: dict[type, dict[str, int]] = {
    events.FrameworkSubscribed: {"capabilities": 2, "web_url": 2, "opaque": 2},
    events.TaskLaunched: {
        "waited_ns": 2,
        "constraints": 2,
        "description.opaque": 2,
        "description.container.has_runtime": 2,
        "description.uris[].is_shared": 2,
        "description.container.secret_variables": 3,
        "description.container.files": 3,
    },
    events.WindowScheduled: {"is_advisory": 2, "opaque": 2},
    events.TaskUpdated: {
        "status.usage": 2,
        "status.data": 2,
        "status.labels": 2,
        "status.opaque": 2,
    },
}


def _test_of(path: str, empty_event: object) -> Callable[[Any], bool]:
    """Return a function that tells whether an event has a value at the path."""
    head, is_list, rest = path.partition("[].")
    get = attrgetter(head)
    if is_list:
        get_inner = attrgetter(rest)
        return lambda event: any(map(get_inner, get(event)))
    empty = get(empty_event)
    return lambda event: (value := get(event)) is not empty and value != empty


def _version_by_fields(event_type: type, fields: Mapping[str, int]) -> Callable[[Any], int]:
    newest_first = sorted(fields, key=fields.__getitem__, reverse=True)
    tests = [(_test_of(path, event_type()), fields[path]) for path in newest_first]

    def version_of(event: Any) -> int:
        for is_set, version in tests:
            if is_set(event):
                return version
        return FIRST

    return version_of


SINCE: dict[type, Callable[[Any], int]] = {
    events.LogUpgraded: lambda event: event.version,
    **dict.fromkeys(_EVENTS_OF_VERSION_2, lambda event: 2),
    **dict.fromkeys(_EVENTS_OF_VERSION_3, lambda event: 3),
    # A master that does not know an action would drop it when it changes the rule.
    events.RuleSet: lambda event: 3 if "secret" in event.rule.actions else 2,
    **{event: _version_by_fields(event, fields) for event, fields in FIELDS.items()},
}
