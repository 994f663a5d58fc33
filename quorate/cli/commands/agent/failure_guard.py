"""Show and suspend the guard that stops the masters from removing many agents at once."""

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
from quorate.cli.client import ask, fetch_list, now_ns, run
from quorate.cli.output.tables import format_age
from quorate.cli.target import Target

SECOND_NS = 1_000_000_000


def suspend_guard(target: Target, seconds: float) -> None:
    """Suspend the guard for `seconds`, or restore it if that is 0. Raises: CommandError."""
    run(ask(target, LiftGuard(for_ns=int(seconds * SECOND_NS)), Done))
    if seconds:
        text = f"the mass-failure guard is suspended for {seconds:g} s"
    else:
        text = "the mass-failure guard is enabled again"
    sys.stdout.write(f"{text}\n")


def print_release_plan(target: Target) -> None:
    """Print the agents that would be marked unreachable. Raises: CommandError."""
    from quorate.cli.commands.agent.drain import print_truncated  # `agent list` does not need it.

    views: list[AgentView] = run(fetch_list(target, ListAgents()))
    unresponsive = [view for view in views if view.state == "disconnected"]
    tasks = count_of(sum(view.tasks for view in unresponsive), "task")
    agents = count_of(len(unresponsive), "agent")
    sys.stdout.write(f"{agents} would be marked unreachable, with {tasks}; nothing was done\n")
    print_truncated([f"{view.agent_id} {count_of(view.tasks, 'task')}" for view in unresponsive])


def print_guard_status(target: Target) -> None:
    """Print on stderr the zones in which the guard is active, if any, and the remedy.

    Raises: CommandError.
    """
    view = run(ask(target, ShowGuard(), GuardView))
    held = [zone for zone in view.zones if zone.is_held]
    held = [zone for zone in held if zone.is_all] or held
    for zone in held:
        sys.stderr.write(f"{describe_guarded_zone(zone)}\n")
    if held:
        sys.stderr.write("if their hosts are down, run: quorate agent release\n")
    if view.lifted_until_ns:
        left = format_age(view.lifted_until_ns - now_ns())
        sys.stderr.write(f"the mass-failure guard is suspended for {left}\n")


def describe_guarded_zone(zone: ZoneView) -> str:
    """Describe a zone in which the guard is active."""
    where = f" of zone {zone.zone}" if zone.zone else ""
    return (
        f"{zone.absent} of {zone.agents} agents{where} disconnected at once: none is marked "
        "unreachable"
    )
