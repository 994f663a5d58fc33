"""What a run asks the masters as an operator would."""

from collections.abc import Collection

from protocol.errors import QuorateError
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
from schedulers.run.log_follower import Source

ANSWER_S = 3.0  # for the masters to say it
SHORTAGE = "SHORTAGE"
VOLUMES_MADE = "`quorate volume` lists those there are, `quorate volume create` makes one"


async def find_agent(masters: tuple[str, ...], identity: LinkIdentity, source: Source) -> str:
    """Return where the masters say that the source's agent is; empty when they do not."""
    name = f"{source.framework_id}/{source.task_id}"
    answer = await _ask(masters, identity, ListTasks(task=name))
    views = answer.tasks if isinstance(answer, Tasks) else ()
    return max(views, key=lambda view: view.status.launch).agent_address if views else ""


async def find_shortage(masters: tuple[str, ...], identity: LinkIdentity, framework_id: str) -> str:
    """Return what the masters lack for what a framework asked for; empty when they do not say."""
    answer = await _ask(masters, identity, Explain(framework_id=framework_id))
    findings = answer.findings if isinstance(answer, Explanation) else ()
    return next((each.text for each in findings if each.reason == SHORTAGE), "")


async def find_absent_volume(
    masters: tuple[str, ...], identity: LinkIdentity, names: Collection[str], role: str
) -> str | None:
    """Say which of these a role has not; empty: it has all, None: the masters do not say."""
    roles: dict[str, dict[str, None]] = {}  # of the volumes that there are
    question, is_more = ListVolumes(), True
    while is_more:
        answer = await _ask(masters, identity, question)
        if not isinstance(answer, Volumes):
            return None
        for each in answer.volumes:
            roles.setdefault(each.volume.id, {})[each.volume.role] = None
            question = ListVolumes(after=f"{each.agent_id}/{each.volume.id}")
        is_more = answer.is_more
    for name in names:
        owners = roles.get(name, {})
        if not any(f"{role}/".startswith(f"{owner}/") for owner in owners):
            why = f"it is for role {' and '.join(owners)}, give --role" if owners else VOLUMES_MADE
            return f"role {role} has no volume {name!r}; {why}"
    return ""


async def _ask(
    masters: tuple[str, ...], identity: LinkIdentity, question: ListTasks | Explain | ListVolumes
) -> OperatorMessage | None:
    try:
        client = await OperatorClient.connect(masters, identity, ANSWER_S)
        try:
            return await client.ask(question, ANSWER_S)
        finally:
            await client.close()
    except QuorateError:
        return None
