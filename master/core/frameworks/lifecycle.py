"""Framework subscription, disconnection, failover and removal."""

from dataclasses import dataclass
from itertools import islice

from master.core.agents.inverse_offer_state import InverseSupportSet
from master.core.agents.inverse_offers import refresh_for_framework
from master.core.allocation.dirty_agents import AllAgentsDirty
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.effects import EvictFramework
from master.core.events import (
    FrameworkDisconnected,
    FrameworkLeft,
    FrameworkRemoved,
    FrameworkSubscribed,
)
from master.core.frameworks.filters import check_filters
from master.core.frameworks.validation import check_framework_details
from master.core.leader_state import (
    DeclineFiltersCleared,
    FrameworkAttached,
    FrameworkDetached,
    TimerSet,
)
from master.core.offers.offers import close_offers
from master.core.records import Framework, KillOrder
from master.core.reservations.operations import schedule_operation_retries
from master.core.reservations.reserve import schedule_framework_release
from master.core.settings import SECOND_NS, Settings
from master.core.state import State, find_framework
from master.core.tasks.lifecycle import reconcile_page
from master.core.tasks.status_updates import forget_removed, retire, trim_history
from master.core.timers import TimerKind
from master.core.validation import check_subscribe
from protocol.messages.framework import Subscribe, Subscribed
from protocol.messages.values import TaskReason, TaskStatus
from protocol.model.bounds import check_texts
from protocol.model.ids import FrameworkId, task_key
from protocol.model.reasons import Reason
from protocol.model.status_details import measure_details
from protocol.support.decision import Decision, Refused

KILL_BATCH_MAX = 2000  # Kills scheduled per decision when a framework is removed.
RESEND_BATCH_MAX = 1000  # Unacknowledged updates resent per batch after a resubscription.
RESEND_UNIT_BYTES = 1024  # This many bytes of an executor's data count as one more update.
RESEND_INTERVAL_NS = SECOND_NS // 10  # Interval between those batches.


@dataclass(frozen=True, slots=True)
class SubscribeFramework:
    """A scheduler subscribes on a connection. The reply is `Subscribed`.

    `link` is the unique number that the RPC layer gave to the connection.
    """

    subscribe: Subscribe
    principal: str
    link: int = 0


@dataclass(frozen=True, slots=True)
class FrameworkConnectionLost:
    """A framework's connection closed. Ignored if a newer connection has replaced it."""

    framework_id: FrameworkId
    link: int = 0


@dataclass(frozen=True, slots=True)
class TeardownFramework:
    """Remove a framework and kill its tasks. `by` is the operator, or empty for the scheduler."""

    framework_id: FrameworkId
    by: str = ""


@dataclass(frozen=True, slots=True)
class LeaveFramework:
    """The scheduler leaves. Its tasks keep running, and the framework is removed after the last."""

    framework_id: FrameworkId


def decide_subscribe(
    state: State, command: SubscribeFramework, now_ns: int, settings: Settings
) -> Outcome:
    """Register a new framework or resubscribe a known one. A newer scheduler evicts the older.

    The token identifies the framework, so a retried first subscription does not create a second
    one.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, OTHER_PRINCIPAL, TOO_MANY, FENCED if a scheduler
    with a higher epoch has subscribed, and the refusals of `check_subscribe` and `check_filters`.
    """
    subscribe = command.subscribe
    refused = (
        check_subscribe(subscribe, settings)
        or check_framework_details(subscribe)
        or check_filters(subscribe.filters, subscribe.roles)
    )
    if refused:
        return refused
    known = _find_subscriber(state, command, settings)
    if isinstance(known, Refused):
        return known
    framework_id = known.id if known else FrameworkId(f"fw-{state.frameworks_next}")
    builder = DecisionBuilder(now_ns, settings)
    link = state.soft.framework_links.get(framework_id)
    if link is not None:
        if link != command.link:
            text = f"a newer scheduler has subscribed as {framework_id}"
            builder.session_effects.append(
                EvictFramework(framework_id, Reason.REPLACED.name, text, link)
            )
        # A new scheduler never saw these offers, so only the same connection gets rescinds.
        offer_ids = tuple(state.soft.offers_by_framework.get(framework_id, ()))
        close_offers(builder, state, offer_ids, send_rescind=link == command.link)
    builder.events.append(
        FrameworkSubscribed(
            framework_id=framework_id,
            token=known.token if known else subscribe.token,
            name=subscribe.name,
            principal=command.principal,
            user=subscribe.user,
            hostname=subscribe.hostname,
            roles=tuple(dict.fromkeys(subscribe.roles)),
            failover_timeout_ns=subscribe.failover_timeout_ns,
            labels=subscribe.labels,
            epoch=subscribe.epoch,
            capabilities=tuple(dict.fromkeys(subscribe.capabilities)),
            web_url=subscribe.web_url,
            opaque=subscribe.opaque,
        )
    )
    builder.soft.append(_attachment(framework_id, command))
    builder.soft.append(InverseSupportSet(framework_id, subscribe.takes_inverse))
    builder.soft.append(DeclineFiltersCleared(framework_id, known.roles if known else ()))
    builder.soft.append(AllAgentsDirty(now_ns + settings.allocation_delay_ns))
    statuses: list[TaskStatus] = []
    if known:
        _schedule_resends(builder, state, known)
        statuses = reconcile_page(builder, state, known)
        if subscribe.takes_inverse:
            refresh_for_framework(builder, state, known)
    return builder.decision(Subscribed(subscribe.call, framework_id, tuple(statuses)))


def _attachment(framework_id: FrameworkId, command: SubscribeFramework) -> FrameworkAttached:
    subscribe = command.subscribe
    return FrameworkAttached(
        framework_id,
        command.link,
        subscribe.filters,
        subscribe.revocable,
        subscribe.is_region_aware,
    )


def decide_connection_lost(
    state: State, command: FrameworkConnectionLost, now_ns: int, settings: Settings
) -> Outcome:
    """Release the framework's offers and start its failover timeout."""
    framework_id = command.framework_id
    if state.soft.framework_links.get(framework_id) != command.link:
        return Decision()
    builder = DecisionBuilder(now_ns, settings)
    offer_ids = tuple(state.soft.offers_by_framework.get(framework_id, ()))
    close_offers(builder, state, offer_ids, send_rescind=False)
    builder.soft.append(FrameworkDetached(framework_id))
    framework = state.frameworks[framework_id]
    if not framework.is_removed:
        builder.events.append(FrameworkDisconnected(framework_id))
        builder.set_timer(
            TimerKind.FAILOVER_TIMEOUT, (framework_id,), framework.failover_timeout_ns
        )
    return builder.decision()


def decide_teardown(
    state: State, command: TeardownFramework, now_ns: int, settings: Settings
) -> Outcome:
    """Remove the framework and kill its tasks.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, BAD_NAME.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    if refused := check_texts((("operator", command.by),)):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    by = f"torn down by {command.by}" if command.by else "torn down by its scheduler"
    link = state.soft.framework_links.get(framework.id)
    if link is not None and command.by:
        builder.session_effects.append(
            EvictFramework(framework.id, Reason.TORN_DOWN.name, by, link)
        )
    add_removal(builder, state, framework, by)
    return builder.decision()


def decide_leave(state: State, command: LeaveFramework, now_ns: int, settings: Settings) -> Outcome:
    """Stop offers to the framework, and remove it when its last task ends.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    builder = DecisionBuilder(now_ns, settings)
    offer_ids = tuple(state.soft.offers_by_framework.get(framework.id, ()))
    close_offers(builder, state, offer_ids, send_rescind=False)
    builder.events.append(FrameworkLeft(framework.id))
    if framework.live == 0:
        builder.set_timer(TimerKind.FRAMEWORK_IDLE, (framework.id,), 0)
    return builder.decision()


def add_removal(builder: DecisionBuilder, state: State, framework: Framework, reason: str) -> None:
    """Remove the framework. A timer sends the kills for its tasks in batches."""
    offer_ids = tuple(state.soft.offers_by_framework.get(framework.id, ()))
    close_offers(builder, state, offer_ids, send_rescind=False)
    builder.soft.append(DeclineFiltersCleared(framework.id, framework.roles))
    builder.soft.append(FrameworkDetached(framework.id))
    builder.events.append(FrameworkRemoved(framework.id, reason))
    schedule_framework_release(builder, state, framework.id)
    builder.set_timer(TimerKind.FRAMEWORK_KILLS, (framework.id, "0"), 0)


def on_framework_kills_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Schedule kills for the next batch of a removed framework's tasks, in launch order."""
    framework, after = state.frameworks.get(FrameworkId(key[0])), int(key[1])
    if framework is None:
        return
    later = ((launch, task_id) for task_id, launch in framework.tasks.items() if launch > after)
    batch = tuple(islice(later, KILL_BATCH_MAX))
    for _, task_id in batch:
        builder.set_timer(TimerKind.KILL_RETRY, (task_key(framework.id, task_id),), 0)
    if len(batch) == KILL_BATCH_MAX:
        builder.set_timer(TimerKind.FRAMEWORK_KILLS, (framework.id, str(batch[-1][0])), 0)


def failover_timer(
    framework: Framework, disconnected_ns: int, taken_over_ns: int, settings: Settings
) -> TimerSet:
    """Return the failover timer that a new leader sets for a disconnected framework.

    A scheduler cannot reconnect while there is no leader, so it gets at least `framework_grace_ns`.
    """
    at_ns = max(
        disconnected_ns + framework.failover_timeout_ns,
        taken_over_ns + settings.framework_grace_ns,
    )
    return TimerSet(TimerKind.FAILOVER_TIMEOUT, (framework.id,), at_ns)


def apply_framework_subscribed(state: State, event: FrameworkSubscribed) -> None:
    framework_id = FrameworkId(event.framework_id)
    framework = state.frameworks.get(framework_id)
    if framework is None:
        assert framework_id == f"fw-{state.frameworks_next}"
        state.frameworks_next += 1
        framework = Framework(
            id=framework_id,
            token=event.token,
            name=event.name,
            principal=event.principal,
            user=event.user,
            hostname=event.hostname,
            roles=event.roles,
            failover_timeout_ns=event.failover_timeout_ns,
            labels=event.labels,
            subscribed_ns=state.now_ns,
            epoch=event.epoch,
            capabilities=event.capabilities,
            web_url=event.web_url,
            opaque=event.opaque,
        )
        state.frameworks[framework_id] = framework
        if event.token:
            state.tokens[event.token] = framework_id
        return
    assert framework.principal == event.principal
    assert not framework.is_removed
    state.soft.ledger = None
    framework.name, framework.user, framework.hostname = event.name, event.user, event.hostname
    framework.roles, framework.labels, framework.epoch = event.roles, event.labels, event.epoch
    framework.failover_timeout_ns = event.failover_timeout_ns
    framework.capabilities, framework.web_url = event.capabilities, event.web_url
    framework.opaque = event.opaque
    framework.suppressed = tuple(role for role in framework.suppressed if role in event.roles)
    framework.subscribed_ns = state.now_ns
    framework.is_connected, framework.disconnected_ns = True, 0
    if framework.has_left:
        framework.has_left, framework.suppressed = False, ()


def apply_framework_disconnected(state: State, event: FrameworkDisconnected) -> None:
    framework = state.frameworks[FrameworkId(event.framework_id)]
    framework.is_connected, framework.disconnected_ns = False, state.now_ns


def apply_framework_left(state: State, event: FrameworkLeft) -> None:
    framework = state.frameworks[FrameworkId(event.framework_id)]
    framework.has_left = True
    framework.suppressed = framework.roles
    state.soft.ledger = None


def apply_framework_removed(state: State, event: FrameworkRemoved) -> None:
    """Mark the framework removed and its tasks for killing, and drop its pending updates."""
    framework = state.frameworks[FrameworkId(event.framework_id)]
    assert not framework.is_removed
    framework.is_removed, framework.removed_ns = True, state.now_ns
    framework.removal = event.reason
    framework.is_connected = False
    framework.operations.clear()
    for task_id in tuple(framework.tasks):
        task = state.tasks[task_key(framework.id, task_id)]
        task.pending = ()
        if task.is_ended:
            retire(state, framework, task)
        elif task.kill is None:
            task.kill = KillOrder(TaskReason.FRAMEWORK_REMOVED, 0, state.now_ns)
    trim_history(framework)
    forget_removed(state)


def _find_subscriber(
    state: State, command: SubscribeFramework, settings: Settings
) -> Framework | Refused | None:
    """Return the framework that is resubscribing, or None for a new framework."""
    subscribe = command.subscribe
    framework_id = subscribe.framework_id or state.tokens.get(subscribe.token, "")
    if not framework_id:
        living = len(state.frameworks)
        if living < settings.frameworks_max:
            return None
        text = f"{living} frameworks exist, at most {settings.frameworks_max} are allowed"
        return Refused(Reason.TOO_MANY, text)
    framework = state.frameworks.get(FrameworkId(framework_id))
    if framework is not None and framework.principal != command.principal:
        text = f"framework {framework_id} does not belong to principal {command.principal!r}"
        return Refused(Reason.OTHER_PRINCIPAL, text)
    if framework is not None and subscribe.epoch < framework.epoch:
        text = f"a scheduler with epoch {framework.epoch} has subscribed as {framework_id}"
        return Refused(Reason.FENCED, f"{text}, this one has epoch {subscribe.epoch}")
    return find_framework(state, framework_id)


def _schedule_resends(builder: DecisionBuilder, state: State, framework: Framework) -> None:
    """Schedule all unacknowledged updates to be resent in batches, after the reply."""
    schedule_operation_retries(builder, framework)
    before = 0
    for task_id in framework.tasks:
        key = task_key(framework.id, task_id)
        if pending := state.tasks[key].pending:
            after_ns = before // RESEND_BATCH_MAX * RESEND_INTERVAL_NS
            builder.set_timer(TimerKind.UPDATE_RETRY, (key,), after_ns)
            before += sum(1 + measure_details(each) // RESEND_UNIT_BYTES for each in pending)
