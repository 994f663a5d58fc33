"""Operator API queries that a scheduler uses to locate agents and explain delays."""

import getpass
import socket

from protocol.errors import QuorateError
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    Explain,
    Explanation,
    ListTasks,
    ListVolumes,
    OperatorMessage,
    Tasks,
)
from protocol.security.handshake import LinkIdentity
from protocol.transport.operator_client import OperatorClient
from schedulers.identity import Framework
from schedulers.task_io.log_follower import Source

REQUEST_TIMEOUT_S = 3.0  # The timeout for connecting and for each response.


def identify_reader(framework: Framework) -> LinkIdentity:
    """Return the identity for queries and task output. Raises: ValueError."""
    secrets, role = framework.credentials, LinkRole.OPERATOR
    operators = (name for name in secrets.principals if secrets.may(name, role))
    principal = next(operators, None) or framework.identify().principal
    return LinkIdentity(role, f"{getpass.getuser()}@{socket.gethostname()}", principal, secrets)


async def find_agent(masters: tuple[str, ...], identity: LinkIdentity, source: Source) -> str:
    """Return the address of the agent that runs the source's task, or "" if it is unknown."""
    name = f"{source.framework_id}/{source.task_id}"
    answer = await query(masters, identity, ListTasks(task=name))
    views = answer.tasks if isinstance(answer, Tasks) else ()
    return max(views, key=lambda view: view.status.launch).agent_address if views else ""


async def find_findings(
    masters: tuple[str, ...], identity: LinkIdentity, framework_id: str
) -> dict[str, str]:
    """Return the text of each finding of `quorate explain`, by reason. Empty if the query fails."""
    answer = await query(masters, identity, Explain(framework_id=framework_id))
    findings = answer.findings if isinstance(answer, Explanation) else ()
    return {each.reason: each.text for each in reversed(findings)}


async def query(
    masters: tuple[str, ...], identity: LinkIdentity, request: ListTasks | Explain | ListVolumes
) -> OperatorMessage | None:
    """Return the masters' response, or None if the request fails."""
    try:
        client = await OperatorClient.connect(masters, identity, REQUEST_TIMEOUT_S)
        try:
            return await client.ask(request, REQUEST_TIMEOUT_S)
        finally:
            await client.close()
    except QuorateError:
        return None
