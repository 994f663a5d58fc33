"""Operator API queries that `quorate run` uses to locate agents and explain delays."""

import getpass
import socket
from collections.abc import Collection

from protocol.errors import QuorateError
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    Explain,
    Explanation,
    ListTasks,
    ListVolumes,
    OperatorMessage,
    Tasks,
    Volumes,
)
from protocol.security.handshake import LinkIdentity
from protocol.transport.operator_client import OperatorClient
from schedulers.identity import Framework
from schedulers.run.log_follower import Source

REQUEST_TIMEOUT_S = 3.0  # The timeout for connecting and for each response.
# The findings that explain a delay, best first, each with a hint. A job that needs specific ports
# sends no request, so the masters report only the last two for it.
QUOTA_HINT = "`quorate quota list` shows the quotas"
AGENTS_HINT = "`quorate agent list` shows the available resources"
DELAYS = {
    "QUOTA_BLOCKS": QUOTA_HINT,
    "SHORTAGE": AGENTS_HINT,
    "HELD": AGENTS_HINT,
    "LIMIT_REACHED": QUOTA_HINT,
    "KEPT_BY_QUOTAS": QUOTA_HINT,
}
VOLUME_HINT = "`quorate volume list` shows the volumes, and `quorate volume create` creates one"


def identify_reader(framework: Framework) -> LinkIdentity:
    """Return the identity for queries and task output. Raises: ValueError."""
    secrets, role = framework.credentials, LinkRole.OPERATOR
    operators = (name for name in secrets.principals if secrets.may(name, role))
    principal = next(operators, None) or framework.identify().principal
    return LinkIdentity(role, f"{getpass.getuser()}@{socket.gethostname()}", principal, secrets)


async def find_agent(masters: tuple[str, ...], identity: LinkIdentity, source: Source) -> str:
    """Return the address of the agent that runs the source's task, or "" if it is unknown."""
    name = f"{source.framework_id}/{source.task_id}"
    answer = await _query(masters, identity, ListTasks(task=name))
    views = answer.tasks if isinstance(answer, Tasks) else ()
    return max(views, key=lambda view: view.status.launch).agent_address if views else ""


async def find_shortage(masters: tuple[str, ...], identity: LinkIdentity, framework_id: str) -> str:
    """Return the masters' explanation of a framework's delay with a hint, or "" if none."""
    answer = await _query(masters, identity, Explain(framework_id=framework_id))
    findings = answer.findings if isinstance(answer, Explanation) else ()
    texts = {each.reason: each.text for each in reversed(findings)}
    reason = next((each for each in DELAYS if each in texts), "")
    if not reason:
        return ""
    subject = "the free resources are " if reason in ("HELD", "KEPT_BY_QUOTAS") else ""
    return f"{subject}{texts[reason]}; {DELAYS[reason]}"


async def find_absent_volume(
    masters: tuple[str, ...], identity: LinkIdentity, names: Collection[str], role: str
) -> str | None:
    """Return an error if the role lacks a volume, "" if it has all, or None if the query fails."""
    # Maps each volume ID to the roles that own a volume with that ID.
    roles: dict[str, dict[str, None]] = {}
    request, is_more = ListVolumes(), True
    while is_more:
        answer = await _query(masters, identity, request)
        if not isinstance(answer, Volumes):
            return None
        for each in answer.volumes:
            roles.setdefault(each.volume.id, {})[each.volume.role] = None
            request = ListVolumes(after=f"{each.agent_id}/{each.volume.id}")
        is_more = answer.is_more
    for name in names:
        owners = roles.get(name, {})
        if not any(f"{role}/".startswith(f"{owner}/") for owner in owners):
            why = (
                f"it belongs to role {' and '.join(owners)}, so pass --role"
                if owners
                else VOLUME_HINT
            )
            return f"role {role} has no volume {name!r}; {why}"
    return ""


async def _query(
    masters: tuple[str, ...], identity: LinkIdentity, request: ListTasks | Explain | ListVolumes
) -> OperatorMessage | None:
    try:
        client = await OperatorClient.connect(masters, identity, REQUEST_TIMEOUT_S)
        try:
            return await client.ask(request, REQUEST_TIMEOUT_S)
        finally:
            await client.close()
    except QuorateError:
        return None
