"""The guard: what keeps many agents that fall silent at once from being given up."""

import sys

from protocol.messages.operator import (
    AgentView,
    Done,
    GuardView,
    LiftGuard,
    ListAgents,
    ShowGuard,
    ZoneView,
)
from protocol.support.text import count_of
from quorate.cli.client import ask, ask_for_list, now_ns, run
from quorate.cli.commands.agent.drain import print_some
from quorate.cli.output.tables import format_age
from quorate.cli.target import Target

SECOND_NS = 1_000_000_000


def lift(target: Target, seconds: float) -> None:
    """Believe that silent agents are gone, for so long. Raises: CommandError."""
    run(ask(target, LiftGuard(for_ns=int(seconds * SECOND_NS)), Done))
    if seconds:
        text = f"silent agents are given up, however many they are, for {seconds:g} s"
    else:
        text = "silent agents are held again when they are many"
    sys.stdout.write(f"{text}\n")


def tell_silent(target: Target) -> None:
    """Print which agents would be given up, with how many tasks. Raises: CommandError."""
    views: list[AgentView] = run(ask_for_list(target, ListAgents()))
    silent = [view for view in views if view.state == "disconnected"]
    tasks = count_of(sum(view.tasks for view in silent), "task")
    agents = count_of(len(silent), "agent")
    sys.stdout.write(f"{agents} would be given up, with {tasks}; nothing was done\n")
    print_some([f"{view.agent_id} {count_of(view.tasks, 'task')}" for view in silent])


def tell_guard(target: Target) -> None:
    """Say on stderr which zones are held, and what to do; nothing when none is.

    Raises: CommandError.
    """
    view = run(ask(target, ShowGuard(), GuardView))
    held = [zone for zone in view.zones if zone.is_held]
    held = [zone for zone in held if zone.is_all] or held
    for zone in held:
        sys.stderr.write(f"{describe_held(zone)}\n")
    if held:
        sys.stderr.write("if their machines are dead: quorate agent release\n")
    if view.lifted_until_ns:
        left = format_age(view.lifted_until_ns - now_ns())
        sys.stderr.write(f"silent agents are given up, however many they are, for {left}\n")


def describe_held(zone: ZoneView) -> str:
    """Return what is said of a zone whose agents are not given up."""
    where = f" of zone {zone.zone}" if zone.zone else ""
    return f"{zone.absent} of {zone.agents} agents{where} fell silent at once: none is given up"
