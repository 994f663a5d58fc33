"""Connects the key-value spaces of `rlog.kv`, which schedulers use, to the master's core."""

from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.settings import Settings
from master.core.state import State
from rlog.kv import commands
from rlog.kv.commands import ChangeSpace, SpaceEvent


def decide_change(state: State, command: ChangeSpace, now_ns: int, settings: Settings) -> Outcome:
    """Decide a change to a space. Refuses: the reasons of `rlog.kv`."""
    return commands.decide(state.spaces, command, now_ns, settings.spaces)


def on_lease_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    ended = commands.end_lease(state.spaces, key)
    builder.events.extend(ended)
    builder.changed_spaces.extend(commands.SpaceTouched(each.space) for each in ended)


def apply_event(state: State, event: SpaceEvent) -> None:
    commands.apply(state.spaces, event)
