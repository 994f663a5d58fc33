"""Implementation of `quorate agent drain`, `undrain`, `deactivate`, `activate` and `gone`."""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from dataclasses import dataclass, replace
from time import monotonic
from typing import Any

import typer

from protocol.messages.operator import (
    ActivateAgent,
    AgentView,
    DeactivateAgent,
    DeclareGone,
    Done,
    DrainAgent,
    ListAgents,
    ListOffers,
    ListReservations,
    ListTasks,
    ListVolumes,
    OfferView,
    OperatorMessage,
    ReservationView,
    ShowNeed,
    TaskView,
    VolumeView,
)
from protocol.model.quantities import format_quantities
from protocol.resources import format_resources
from protocol.support.flags import confirm
from protocol.support.text import count_of, escape
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import ask, connect, fetch_list, list_all, now_ns, run, send_over
from quorate.cli.commands.agent.drained_services import DrainedServices, find_services
from quorate.cli.output.tables import format_age
from quorate.cli.target import CommandError, RefusedError, Target

FORCEABLE_REASONS = "AGENTS_NEEDED", "VOLUMES_LOST"


def run_or_offer_force(
    act: Callable[[bool], Coroutine[Any, Any, None]], *, is_forced: bool
) -> None:
    """Run an action. If the masters refuse it as unsafe, offer to retry it with force.

    Raises: CommandError, also for such a refusal if stdin is not a terminal; Abort if the user
    declines.
    """
    try:
        run(act(is_forced))
    except RefusedError as error:
        if error.reason not in FORCEABLE_REASONS or not sys.stdin.isatty():
            raise
        sys.stderr.write(f"{error}\n")
        typer.confirm("proceed anyway?", abort=True, err=True)
        run(act(True))


async def change(
    client: OperatorClient, request: OperatorMessage, print_plan: Callable[[], Awaitable[None]]
) -> Done:
    """Request a change. If the masters refuse it as unsafe, print its plan before raising.

    Raises: CommandError.
    """
    try:
        return await send_over(client, request, Done)
    except RefusedError as error:
        if error.reason in FORCEABLE_REASONS:
            await print_plan()
        raise


async def check_agents_dispensable(
    client: OperatorClient, agents: Iterable[str], start_ns: int = 0, end_ns: int = 0
) -> None:
    """Raises: CommandError if taking these agents out of service would require --force."""
    request = ShowNeed(agents=tuple(agents), start_ns=start_ns, end_ns=end_ns)
    done = await send_over(client, request, Done)
    if done.text:
        raise CommandError(f"{done.text}; it would be refused without --force")


SECOND_NS = 1_000_000_000
POLL_S = 0.5
SERVICES_DEADLINE_S = 600  # The time that a plain drain gives service instances to move.
LISTED_MAX = 20  # The number of items listed in a plan. `quorate ps` shows all tasks.


@dataclass(frozen=True, slots=True)
class DrainOptions:
    """The options of a drain. None and False mean that the option was not passed.

    Tasks are killed after `deadline_s`. Without it, only service instances get time to move.
    `grace_s` caps each task's grace period.
    """

    grace_s: float | None
    deadline_s: float | None
    marks_gone: bool
    is_forced: bool = False  # Drain even if the cluster needs the agent.

    @property
    def has_explicit_values(self) -> bool:
        return self.marks_gone or not (self.grace_s is None and self.deadline_s is None)


def deactivate(target: Target, agent: str, *, is_plan: bool, is_forced: bool) -> None:
    """Stop offering the agent's resources. Raises: CommandError."""
    run_or_offer_force(
        lambda is_forced: _deactivate(target, agent, is_plan=is_plan, is_forced=is_forced),
        is_forced=is_forced,
    )


def activate(target: Target, agent: str) -> None:
    """Resume offers for a deactivated or drained agent. Raises: CommandError."""
    run(_activate(target, agent, is_drain=False))


def undrain(target: Target, agent: str) -> None:
    """End an agent's drain. Raises: CommandError, also if the agent is not being drained."""
    run(_activate(target, agent, is_drain=True))


def drain(
    target: Target, agent: str, options: DrainOptions, wait_s: float, *, is_plan: bool
) -> None:
    """Drain the agent, and wait up to `wait_s` for it to become empty.

    Raises: CommandError, also if the wait times out.
    """
    services = run(_find_services(target, agent, options)) if options.deadline_s is None else []
    for warning in (text for each in services for text in each.warnings()):
        _warn(warning)
    broken = "" if options.is_forced else _describe_broken_quorums(target, services)
    if broken and not is_plan:
        if not sys.stdin.isatty():
            raise CommandError(f"{broken}; wait for its other members, or use --force to proceed")
        typer.confirm(f"{broken}; proceed anyway?", abort=True, err=True)
    moving = sum(len(each.movable) for each in services)
    run_or_offer_force(
        lambda is_forced: _drain(
            target, agent, replace(options, is_forced=is_forced), wait_s, moving, is_plan=is_plan
        ),
        is_forced=options.is_forced,
    )
    if broken and is_plan:
        raise CommandError(f"{broken}; it would be refused without --force")


def declare_gone(
    target: Target, agent: str, *, is_plan: bool, is_agreed: bool, is_forced: bool
) -> None:
    """Mark a disconnected agent as gone, after confirmation. Raises: CommandError."""
    view, volumes = run(_find_disconnected(target, agent, show_plan=is_plan, is_forced=is_forced))
    if is_plan:
        return
    lost = count_of(view.tasks, "task")
    if volumes:
        lost += f" and the data of {count_of(volumes, 'volume')}"
    is_agreed = is_agreed or is_forced
    confirm(f"mark {view.agent_id} as permanently gone, losing {lost}?", is_agreed=is_agreed)
    # The prompt mentioned the volumes, so a confirmation counts as --force.
    is_forced = is_forced or not is_agreed
    run(ask(target, DeclareGone(agent_id=view.agent_id, force=is_forced), Done))
    sys.stdout.write(f"{view.agent_id}: gone, with {lost}\n")


def describe_drain(view: AgentView, now_ns: int) -> str:
    """Describe the progress of a drain in a few words."""
    left = f"{count_of(view.tasks, 'task')} left"
    if view.duty != "draining":
        return view.duty
    if view.kill_ns > now_ns:
        text = f"; {view.accepted} of {view.asked} frameworks agreed to leave" if view.asked else ""
        return f"draining, {left}{text}, killed in {format_age(view.kill_ns - now_ns)}"
    return f"draining, {left}" + ("" if view.state == "connected" else f", {view.state}")


async def _deactivate(target: Target, name: str, *, is_plan: bool, is_forced: bool) -> None:
    client = await connect(target)
    try:
        view = await find_agent(client, name)
        if is_plan:
            await _print_plan(client, view, "keep running")
            if not is_forced:
                await check_agents_dispensable(client, (view.agent_id,))
            return
        request = DeactivateAgent(agent_id=view.agent_id, force=is_forced)
        await change(client, request, lambda: _print_plan(client, view, "keep running"))
    finally:
        await client.close()
    sys.stdout.write(f"{view.agent_id}: deactivated\n")


async def _activate(target: Target, name: str, *, is_drain: bool) -> None:
    client = await connect(target)
    try:
        view = await find_agent(client, name)
        if is_drain and view.duty not in ("draining", "drained"):
            raise CommandError(f"{view.agent_id} is not being drained: it is {view.duty}")
        await send_over(client, ActivateAgent(agent_id=view.agent_id), Done)
    finally:
        await client.close()
    sys.stdout.write(f"{view.agent_id}: active\n")


async def _find_services(target: Target, name: str, options: DrainOptions) -> list[DrainedServices]:
    """Return the services that the command affects. Watching a drain affects none."""
    client = await connect(target)
    try:
        view = await find_agent(client, name)
        if view.duty in ("draining", "drained") and not options.has_explicit_values:
            return []
        return await find_services(client, view.agent_id)
    finally:
        await client.close()


def _describe_broken_quorums(target: Target, services: list[DrainedServices]) -> str:
    broken: list[str] = []
    for each in services:
        try:
            broken += each.broken_quorums(target)
        except CommandError as error:
            _warn(f"cannot check the quorums of stateful sets: {error}")
    return escape("; ".join(broken))


def _warn(text: str) -> None:
    sys.stderr.write(f"quorate: warning: {escape(text)}\n")


async def _drain(
    target: Target, name: str, options: DrainOptions, wait_s: float, moving: int, *, is_plan: bool
) -> None:
    grace_ns = 0 if options.grace_s is None else max(1, int(options.grace_s * SECOND_NS))
    client = await connect(target)
    try:
        view = await find_agent(client, name)
        outcome = f"killed in {options.deadline_s:g} s" if options.deadline_s else "killed"

        async def print_full_plan() -> None:
            await _print_plan(client, view, outcome)
            if moving:
                sys.stdout.write(
                    f"{count_of(moving, 'service task')} among them would be replaced first, "
                    f"within {SERVICES_DEADLINE_S} s\n"
                )
            if options.marks_gone:
                await _print_losses(client, view.agent_id)

        if is_plan:
            await print_full_plan()
            if not options.is_forced:
                await check_agents_dispensable(client, (view.agent_id,))
                if options.marks_gone:
                    await _check_volumes(client, view.agent_id)
            return
        is_new = view.duty not in ("draining", "drained")
        if is_new or options.has_explicit_values:
            is_plain = options.deadline_s is None
            deadline_s = SERVICES_DEADLINE_S if options.deadline_s is None else options.deadline_s
            request = DrainAgent(
                agent_id=view.agent_id,
                grace_ns=grace_ns,
                deadline_ns=int(deadline_s * SECOND_NS),
                marks_gone=options.marks_gone,
                force=options.is_forced,
                services_only=is_plain,
            )
            done = await change(client, request, print_full_plan)
            if is_plain and not done.text:  # An older leader gives every task the deadline.
                if moving:
                    _warn(
                        "the leading master is too old to tell services from other tasks, so all "
                        f"tasks get {SERVICES_DEADLINE_S} s; --deadline 0 kills them at once"
                    )
                else:
                    await change(client, replace(request, deadline_ns=0), print_full_plan)
        elif not wait_s:  # Repeating the command must not reset the deadline and kill the tasks.
            raise CommandError(
                f"{view.agent_id} is already {view.duty}: pass --wait to watch the drain, or "
                "--deadline or --grace to change it"
            )
    finally:
        await client.close()
    if wait_s:
        await _await_empty(target, view.agent_id, wait_s)
    else:
        moves = f"; {count_of(moving, 'service task')} will be replaced first" if moving else ""
        sys.stdout.write(f"{view.agent_id}: drain started{moves}\n")


async def _find_disconnected(
    target: Target, name: str, *, show_plan: bool, is_forced: bool
) -> tuple[AgentView, int]:
    """Return a disconnected agent and the number of its volumes.

    With `show_plan`, print the effects of marking it as gone.

    Raises: CommandError if the agent is connected.
    """
    client = await connect(target)
    try:
        view = await find_agent(client, name)
        if show_plan:
            await _print_plan(client, view, "gone")
            await _print_losses(client, view.agent_id)
            if not is_forced:
                await _check_volumes(client, view.agent_id)
        volumes = await _list_volumes(client, view.agent_id)
    finally:
        await client.close()
    if view.state == "connected":
        raise CommandError(
            f"{view.agent_id} is connected and cannot be marked as gone; use `quorate agent drain "
            "--mark-gone`"
        )
    return view, len(volumes)


async def _await_empty(target: Target, agent_id: str, wait_s: float) -> None:
    """Print progress until the agent has no tasks. The wait survives a change of leader."""
    deadline_s = monotonic() + wait_s
    text = ""
    while True:
        views = await fetch_list(target, ListAgents())
        found = [view for view in views if view.agent_id == agent_id]
        text = _print_progress(
            agent_id, describe_drain(found[0], now_ns()) if found else "gone", text
        )
        if not found or (found[0].duty == "drained" and not found[0].marks_gone):
            return
        if found[0].duty not in ("draining", "drained"):
            raise CommandError(f"{agent_id} is no longer being drained: it is {found[0].duty}")
        if monotonic() > deadline_s:
            raise CommandError(f"{agent_id} is not empty after {wait_s:g} s; the drain continues")
        await asyncio.sleep(POLL_S)


def _print_progress(agent_id: str, text: str, before: str) -> str:
    """Print the text, unless it differs from the previous one only in the remaining time."""
    if text.partition(", killed in")[0] != before.partition(", killed in")[0]:
        sys.stdout.write(f"{agent_id}: {text}\n")
        sys.stdout.flush()
    return text


async def find_agent(client: OperatorClient, name: str) -> AgentView:
    """Return the agent with this ID, or the only agent with this hostname.

    Raises: CommandError.
    """
    views: list[AgentView] = await list_all(client, ListAgents())
    found = [view for view in views if view.agent_id == name] or [
        view for view in views if view.hostname == name
    ]
    if not found:
        raise CommandError(f"no agent {name}; see `quorate agent list`")
    if len(found) > 1:
        listed = "\n".join(f"  {view.agent_id}" for view in found[:LISTED_MAX])
        raise CommandError(f"{name} is the hostname of {len(found)} agents; name one of\n{listed}")
    return found[0]


async def _print_plan(client: OperatorClient, view: AgentView, outcome: str) -> None:
    """Print the offers and tasks that a change to the agent would affect."""
    agent_id = view.agent_id
    tasks: list[TaskView] = await list_all(client, ListTasks(agent_id=agent_id))
    offers: list[OfferView] = await list_all(client, ListOffers())
    offers = [each for each in offers if each.agent_id == agent_id]
    sys.stdout.write(f"{agent_id} is {view.state}, {view.duty}; nothing was done\n")
    sys.stdout.write(f"{count_of(len(offers), 'offer')} would be rescinded\n")
    print_truncated([f"{each.offer_id} of {each.framework_id}" for each in offers])
    sys.stdout.write(f"{count_of(len(tasks), 'task')} would {_verb(outcome)}\n")
    print_truncated(
        [
            f"{each.status.framework_id}/{each.status.task_id} {each.status.state.name}"
            for each in tasks
        ]
    )


async def _print_losses(client: OperatorClient, agent_id: str) -> None:
    """Print the volumes and reservations that would be lost with the agent."""
    volumes = await _list_volumes(client, agent_id)
    listed: list[ReservationView] = await list_all(client, ListReservations())
    reserved = [each.reservation for each in listed if each.agent_id == agent_id]
    sys.stdout.write(f"{count_of(len(volumes), 'volume')} would be lost, with all data\n")
    print_truncated(
        [
            f"{each.volume.id} for {each.volume.role} "
            f"{format_quantities({'disk': each.volume.size_bytes})}"
            for each in volumes
        ]
    )
    sys.stdout.write(f"{count_of(len(reserved), 'reservation')} would end\n")
    print_truncated(
        [f"{each.id} for {each.role} {format_resources(each.resources)}" for each in reserved]
    )


async def _check_volumes(client: OperatorClient, agent_id: str) -> None:
    """Raises: CommandError if the agent has volumes, whose loss requires --force."""
    if await _list_volumes(client, agent_id):
        raise CommandError("data would be lost; it would be refused without --force")


async def _list_volumes(client: OperatorClient, agent_id: str) -> list[VolumeView]:
    volumes: list[VolumeView] = await list_all(client, ListVolumes())
    return [each for each in volumes if each.agent_id == agent_id]


def _verb(outcome: str) -> str:
    return outcome if outcome == "keep running" else f"be {outcome}"


def print_truncated(lines: list[str]) -> None:
    """Print up to `LISTED_MAX` lines, followed by the number of omitted lines."""
    for line in lines[:LISTED_MAX]:
        sys.stdout.write(f"  {line}\n")
    if len(lines) > LISTED_MAX:
        sys.stdout.write(f"  and {len(lines) - LISTED_MAX} more\n")
