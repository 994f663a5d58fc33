"""What the master's core asks the shell to send; each is a hint that may be lost.

The shell performs the effects of one decision in their order and, when the addressee has no open
link, drops them: `tick` and `reconcile` find what is outstanding again.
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
class TellRest:
    """Have `ReconcileTasks` decided after this launch, once the framework's link has room."""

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
    """Statuses for the framework; those with sequence 0 are answers, not to be acknowledged."""

    framework_id: FrameworkId
    statuses: tuple[TaskStatus, ...]


@record
class EvictFramework:
    """Say `FrameworkFailed(reason, text)` on one link of the framework, then close that link.

    `link` is the number that came with the `SubscribeFramework` of that link, so that the older
    of two schedulers is evicted and not the newer.
    """

    framework_id: FrameworkId
    reason: str
    text: str
    link: int


@record
class AnswerAgent:
    """Let the link of this number speak for the agent from now on, and tell it so."""

    agent_id: AgentId
    answer: AgentRegistered
    link: int


@record
class RefuseAgent:
    """Let the agent's link speak for it no more, and say so with the reason."""

    agent_id: AgentId
    reason: str
    text: str


@record
class TellHeld:
    """Say to operators of which zones no agent is given up now; none: of all of them again."""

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
class SendRecalls:
    """Ask the framework to end preemptible tasks."""

    framework_id: FrameworkId
    recalls: tuple[Recall, ...]


@record
class SendNote:
    """Pass on what an executor says."""

    framework_id: FrameworkId
    note: Note


@record
class SendPassedNote:
    """Pass on what is said to an executor."""

    agent_id: AgentId
    note: PassedNote


@record
class SendOperations:
    """How operations of the framework went."""

    framework_id: FrameworkId
    statuses: tuple[OperationStatus, ...]


@record
class KeepVolumes:
    """Have the agent make these volumes, or give them another size."""

    agent_id: AgentId
    volumes: tuple[Volume, ...]


@record
class RemoveVolumes:
    """Have the agent delete these volumes, and all that is in them."""

    agent_id: AgentId
    volumes: tuple[Volume, ...]


Effect: TypeAlias = (
    SendOperations
    | KeepVolumes
    | RemoveVolumes
    | SendOffers
    | SendRescinded
    | SendInverseOffers
    | SendRecalls
    | SendInverseRescinded
    | SendView
    | SendNote
    | SendPassedNote
    | SendUpdates
    | TellRest
    | EvictFramework
    | AnswerAgent
    | RefuseAgent
    | TellHeld
    | SendLaunch
    | SendKill
    | SendResize
    | SendAcknowledge
    | SpaceTouched
)
