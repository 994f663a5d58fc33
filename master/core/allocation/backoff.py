"""Exponential backoff for frameworks that repeatedly decline or ignore all their offers."""

from collections.abc import Iterable

from master.core.allocation.demand_state import BackOffCleared, BackOffSet, back_off_of
from master.core.allocation.dirty_agents import IdleAgentsDirty
from master.core.decision_builder import DecisionBuilder
from master.core.records import BackOff, Offer
from master.core.settings import SECOND_NS
from master.core.state import State
from master.core.timers import TimerKind
from protocol.model.framework_capabilities import POLLS_OFFERS
from protocol.model.ids import FrameworkId

ROUNDS_FREE = 3  # Unused rounds allowed before the first pause. A few declines are normal.
PAUSE_NS_MAX = 32 * SECOND_NS
POLLING_PAUSE_NS_MAX = SECOND_NS  # For a framework with the capability POLLS_OFFERS.


def pause_ns(rounds: int) -> int:
    """Return the pause after this many consecutive unused rounds. It doubles with each round."""
    beyond = rounds - ROUNDS_FREE
    return min(SECOND_NS << min(beyond - 1, 8), PAUSE_NS_MAX) if beyond > 0 else 0


def is_backed_off(state: State, framework_id: FrameworkId, role: str) -> bool:
    """Return whether offers to the framework are paused in this role."""
    back_off = back_off_of(state, framework_id, role)
    return back_off is not None and back_off.is_paused


def record_unused(builder: DecisionBuilder, state: State, offers: Iterable[Offer]) -> None:
    """Count a round of unused offers, and pause offers if there have been too many.

    Offers made before the last counted round belong to that round, so a framework may decline a
    thousand simultaneous offers one by one.
    """
    newest: dict[tuple[FrameworkId, str], int] = {}
    for offer in offers:
        key = offer.framework_id, offer.role
        newest[key] = max(newest.get(key, 0), offer.made_ns)
    for (framework_id, role), made_ns in newest.items():
        before = back_off_of(state, framework_id, role) or BackOff()
        if made_ns < before.counted_ns or framework_id not in state.soft.framework_links:
            continue
        rounds = before.rounds + 1
        after_ns = pause_ns(rounds)
        if POLLS_OFFERS in state.frameworks[framework_id].capabilities:
            after_ns = min(after_ns, POLLING_PAUSE_NS_MAX)
        builder.soft.append(
            BackOffSet(
                framework_id,
                role,
                BackOff(
                    rounds=rounds,
                    counted_ns=builder.now_ns,
                    until_ns=builder.now_ns + after_ns,
                    revived_ns=before.revived_ns,
                    is_paused=after_ns > 0,
                ),
            )
        )
        if after_ns:
            builder.set_timer(TimerKind.BACKOFF_EXPIRY, (framework_id, role), after_ns)


def reset_backoff(
    builder: DecisionBuilder, state: State, framework_id: FrameworkId, role: str
) -> None:
    """Reset the backoff, because the framework used an offer."""
    if back_off_of(state, framework_id, role) is not None:
        builder.soft.append(BackOffCleared(framework_id, role))


def try_end_pause(
    builder: DecisionBuilder, state: State, framework_id: FrameworkId, role: str
) -> bool:
    """End the pause on a revive or a larger request. Returns True if the pause continues instead.

    It continues if the previous revive is more recent than the length of the pause. Otherwise a
    framework could alternate between revive and decline indefinitely.
    """
    before = back_off_of(state, framework_id, role)
    if before is None or not before.is_paused:
        return False
    if POLLS_OFFERS in state.frameworks[framework_id].capabilities:
        return False  # The filters are cleared, and the short pause runs out by itself.
    if builder.now_ns - before.revived_ns < pause_ns(before.rounds):
        return True
    lifted = BackOff(before.rounds, before.counted_ns, builder.now_ns, builder.now_ns)
    builder.soft.append(BackOffSet(framework_id, role, lifted))
    return False


def on_backoff_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Resume offers to the framework when its pause has elapsed."""
    framework_id, role = FrameworkId(key[0]), key[1]
    before = back_off_of(state, framework_id, role)
    if before is not None and before.is_paused and before.until_ns <= builder.now_ns:
        over = BackOff(before.rounds, before.counted_ns, before.until_ns, before.revived_ns)
        builder.soft.append(BackOffSet(framework_id, role, over))
        builder.soft.append(IdleAgentsDirty(builder.now_ns + builder.settings.allocation_delay_ns))
