"""The operator calls that take frameworks and agents out of service."""

from protocol.messages.operator import (
    ActivateAgent,
    DeactivateAgent,
    DeclareGone,
    Done,
    DrainAgent,
    RemoveFramework,
)
from protocol.model.reasons import Reason
from quorate.cli.target import RefusedError
from quorate.gateway.call import Call, Json
from quorate.gateway.mesos.translation.values import SECOND_NS, read_id
from schedulers.sdk.http.errors import HttpError

GRACE_NS_MAX = 2**62  # It fits the message, and the master then states its own limit.


async def tear_down(call: Call, arguments: Json) -> None:
    await call.ask_leader(RemoveFramework(framework_id=read_id(arguments, "framework_id")), Done)


async def drain_agent(call: Call, arguments: Json) -> None:
    """Kill the agent's tasks. Mesos does not ask whether the cluster needs the agent."""
    grace_ns = 0
    if (grace := arguments.get("max_grace_period")) is not None:
        grace_ns = grace.get("seconds", 0) * SECOND_NS + grace.get("nanos", 0)
        if grace_ns < 0:
            raise HttpError(400, "the duration must not be negative", field="max_grace_period")
        grace_ns = min(max(1, grace_ns), GRACE_NS_MAX)  # Natively, 0 means that there is no limit.
    request = DrainAgent(
        agent_id=read_id(arguments, "agent_id"),
        grace_ns=grace_ns,
        marks_gone=arguments.get("mark_gone", False),
        force=True,
    )
    await call.ask_leader(request, Done)


async def deactivate_agent(call: Call, arguments: Json) -> None:
    request = DeactivateAgent(agent_id=read_id(arguments, "agent_id"), force=True)
    try:
        await call.ask_leader(request, Done)
    except RefusedError as error:
        if error.reason != Reason.AGENT_DRAINING.name:
            raise


async def reactivate_agent(call: Call, arguments: Json) -> None:
    await call.ask_leader(ActivateAgent(agent_id=read_id(arguments, "agent_id")), Done)


async def mark_agent_gone(call: Call, arguments: Json) -> None:
    """Declare an agent gone. One that may still be running is drained first."""
    agent_id = read_id(arguments, "agent_id")
    try:
        await call.ask_leader(DeclareGone(agent_id=agent_id, force=True), Done)
    except RefusedError as error:
        if error.reason == Reason.UNKNOWN_AGENT.name:
            raise HttpError(404, str(error)) from None
        if error.reason != Reason.AGENT_CONNECTED.name:
            raise
        await call.ask_leader(DrainAgent(agent_id=agent_id, marks_gone=True, force=True), Done)
