"""Give definitions that name no number of instances the number that they have now.

Marathon's routes use the default of one instance instead, so only `/v2/quorate/` calls this.
"""

import re
from collections.abc import Mapping
from typing import Any

from schedulers.services.change import scaled
from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App
from schedulers.services.definitions.group import GroupTree
from schedulers.services.records import Service
from schedulers.services.stateful.records import StatefulSet

_PATH_STEP = re.compile(r"/(\w*)\((\d+)\)")  # such as /apps(0), or /(0) in a list


def keep_service_counts(tree: GroupTree, document: Any, current: Mapping[str, Service]) -> None:
    """Change the apps and pods in `tree`, which was read from `document`."""
    for service_id, definition in tree.services.items():
        if (old := current.get(service_id)) is None:
            continue
        fields = document
        for name, index in _PATH_STEP.findall(tree.paths[service_id]):
            fields = (fields[name] if name else fields)[int(index)]
        if not isinstance(definition, App):
            fields = fields.get("scaling") or {}
        if fields.get("instances") is None:
            tree.services[service_id] = scaled(definition, old.definition.instances)


def with_member_counts(document: Any, current: Mapping[str, StatefulSet]) -> Any:
    """Return an unread document of stateful sets, since reading checks the quorum's size."""

    def complete(fields: Any) -> Any:
        if not isinstance(fields, dict) or fields.get("instances") is not None:
            return fields
        old = current.get(ids.absolute(fields["id"])) if isinstance(fields.get("id"), str) else None
        return fields | {"instances": old.definition.instances} if old else fields

    return list(map(complete, document)) if isinstance(document, list) else complete(document)
