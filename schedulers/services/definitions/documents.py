"""Read a document that may hold an app, a pod, a group or a list of them."""

from schedulers.services.definitions.app_reader import read_app
from schedulers.services.definitions.decoding import fields_of
from schedulers.services.definitions.group import GroupTree
from schedulers.services.definitions.pod import read_pod
from schedulers.services.errors import Invalid, located

GROUP_FIELDS = frozenset({"apps", "pods", "groups"})
STATEFUL_FIELDS = ("startOrder", "quorum", "minReadySeconds", "restartOnMemberChange", "commands")


def read_documents(document: object) -> GroupTree:
    """Return all definitions. A group has members, and a pod has containers. Raises: Invalid."""
    tree, is_list = GroupTree(), isinstance(document, list)
    for index, each in enumerate(document if isinstance(document, list) else [document]):
        path = f"/({index})" if is_list else ""
        with located(path):
            fields = fields_of(each)
        if own := next((name for name in STATEFUL_FIELDS if name in fields), None):
            reason = "only a stateful set has this field; use `quorate stateful apply`"
            raise Invalid(f"{path}/{own}", reason)
        if GROUP_FIELDS.isdisjoint(fields):
            with located(path):
                definition = read_pod(fields) if "containers" in fields else read_app(fields)
            tree.add_service(definition, path)
        elif not fields.get("id"):  # As the root, the group would delete every other service.
            raise Invalid(f"{path}/id", "a group needs an id; use a list for unrelated services")
        else:
            tree.add_group(fields, path=path)
    return tree
