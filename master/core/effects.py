"""Effects: the messages that the core asks the RPC layer to send. Delivery is best effort.

The effects of one decision are performed in order. An effect is dropped if its recipient is
disconnected; `tick` and `reconcile` regenerate the outstanding ones from the state.
"""

from typing import TypeAlias

from master.core.records import Zone
from protocol.messages.agent import (
    AgentRegistered,
    Kill,
    Launch,
    PassedNote,
    Resize,
    StatusAcknowledgement,
)
from protocol.messages.framework import ClusterView, InverseOffer, Note, Offer, Recall
from protocol.messages.values import OperationStatus, TaskStatus, Volume
from protocol.model.ids import AgentId, FrameworkId, OfferId
from protocol.support.records import record
from rlog.kv.commands import SpaceTouched


@record
class SendOffers:
    framework_id: FrameworkId
    offers: tuple[Offer, ...]


@record
class ContinueReconciliation:
    """Submit `ReconcileTasks` for the launches after `after` once the connection is writable."""

    framework_id: FrameworkId
    after: int


@record
class SendView:
    framework_id: FrameworkId
    view: ClusterView


@record
class SendRescinded:
    framework_id: FrameworkId
    offers: tuple[OfferId, ...]


@record
class SendInverseOffers:
    framework_id: FrameworkId
    offers: tuple[InverseOffer, ...]


@record
class SendInverseRescinded:
    framework_id: FrameworkId
    offers: tuple[OfferId, ...]


@record
class SendUpdates:
    """Send task statuses. Sequence 0 marks a reconciliation result, which is not acknowledged."""

    framework_id: FrameworkId
    statuses: tuple[TaskStatus, ...]


@record
class EvictFramework:
    """Send `FrameworkFailed(reason, text)` on one connection of a framework, then close it.

    `link` is the connection number from that connection's `SubscribeFramework`. It ensures that the
    older of two schedulers is evicted.
    """

    framework_id: FrameworkId
    reason: str
    text: str
    link: int


@record
class ConfirmRegistration:
    """Bind connection number `link` to the agent and confirm the registration."""

    agent_id: AgentId
    answer: AgentRegistered
    link: int


@record
class RefuseAgent:
    """Unbind the agent from its connection and send it the reason."""

    agent_id: AgentId
    reason: str
    text: str


@record
class LogGuardState:
    """Log the zones in which the mass-failure guard has tripped. No zones means that it cleared."""

    zones: tuple[Zone, ...]


@record
class SendLaunch:
    agent_id: AgentId
    launches: tuple[Launch, ...]


@record
class SendKill:
    agent_id: AgentId
    kills: tuple[Kill, ...]


@record
class SendResize:
    agent_id: AgentId
    resizes: tuple[Resize, ...]


@record
class SendAcknowledge:
    agent_id: AgentId
    acknowledgements: tuple[StatusAcknowledgement, ...]


@record
class SendPreemptionNotices:
    """Send preemption notices, which ask the framework to stop tasks."""

    framework_id: FrameworkId
    recalls: tuple[Recall, ...]


@record
class ForwardToScheduler:
    """Forward a message from an executor to its scheduler."""

    framework_id: FrameworkId
    note: Note


@record
class ForwardToExecutor:
    """Forward a message from a scheduler to its executor."""

    agent_id: AgentId
    note: PassedNote


@record
class SendOperations:
    """Send the statuses of a framework's operations."""

    framework_id: FrameworkId
    statuses: tuple[OperationStatus, ...]


@record
class KeepVolumes:
    """Ask the agent to create or resize these volumes."""

    agent_id: AgentId
    volumes: tuple[Volume, ...]


@record
class RemoveVolumes:
    """Ask the agent to delete these volumes and their data."""

    agent_id: AgentId
    volumes: tuple[Volume, ...]


Effect: TypeAlias = (
    SendOperations
    | KeepVolumes
    | RemoveVolumes
    | SendOffers
    | SendRescinded
    | SendInverseOffers
    | SendPreemptionNotices
    | SendInverseRescinded
    | SendView
    | ForwardToScheduler
    | ForwardToExecutor
    | SendUpdates
    | ContinueReconciliation
    | EvictFramework
    | ConfirmRegistration
    | RefuseAgent
    | LogGuardState
    | SendLaunch
    | SendKill
    | SendResize
    | SendAcknowledge
    | SpaceTouched
)
