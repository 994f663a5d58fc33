"""`quorate volume`: create, resize and destroy persistent volumes."""

import sys
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Any

import typer

from protocol.support.flags import Yes, confirm
from quorate.cli.nouns import group_of
from quorate.cli.options import Plan, on_cluster
from quorate.cli.target import Target

if TYPE_CHECKING:
    from protocol.messages.operator import ChangeVolume, VolumeView

WAIT_S_MAX = 60.0
POLL_S = 0.2

app = group_of(
    "volumes",
    "List, create, resize and destroy persistent volumes.",
)

Agent = Annotated[str, typer.Argument(metavar="AGENT", help="ID or hostname of the agent.")]
Volume = Annotated[str, typer.Argument(metavar="VOLUME", help="Name of the volume.")]
Size = Annotated[str, typer.Argument(metavar="SIZE", help="Size of the volume, such as 20GiB.")]


@app.command("create")
@on_cluster
def create_volume(
    target: Target,
    agent: Agent,
    reservation: Annotated[
        str,
        typer.Argument(
            metavar="RESERVATION", help="Name of the reservation that provides the disk space."
        ),
    ],
    size: Size,
    name: Annotated[
        str, typer.Option(metavar="NAME", help="Name of the volume.", show_default="generated")
    ] = "",
    shared: Annotated[
        bool, typer.Option("--shared", help="Allow several tasks to use the volume at once.")
    ] = False,
    disk: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Reserved disk resource to use, such as disk.NAME or mount.NAME.",
            show_default="disk",
        ),
    ] = "",
    plan: Plan = False,
) -> None:
    """Create a volume on reserved disk for the reservation's role and its descendants."""
    change = _change(agent, name, "create", size=size, reservation=reservation, plan=plan)
    change |= {"is_shared": shared, "disk": disk}
    _apply(target, change)


@app.command("resize")
@on_cluster
def resize_volume(
    target: Target,
    agent: Agent,
    volume: Volume,
    size: Size,
    plan: Plan = False,
) -> None:
    """Grow a volume from its reservation, or shrink it if its data fits."""
    change = _change(agent, volume, "resize", size=size, plan=plan)
    _apply(target, change)


@app.command("destroy")
@on_cluster
def destroy_volume(
    target: Target,
    agent: Agent,
    volume: Volume,
    yes: Yes = False,
    plan: Plan = False,
) -> None:
    """Delete a volume and its data permanently."""
    question = f"delete volume {volume} of {agent} and all its data?"
    confirm(question, is_agreed=yes or plan)
    change = _change(agent, volume, "destroy", plan=plan)
    _apply(target, change)


def _change(
    agent: str, volume: str, verb: str, *, size: str = "", reservation: str = "", plan: bool
) -> dict[str, Any]:
    from protocol.parsing.sizes import parse_size
    from quorate.cli.target import MisuseError

    size_bytes = 0
    if size:
        try:
            size_bytes = parse_size(size)
        except ValueError as error:
            raise MisuseError(f"SIZE: {error}") from None
    return {
        "agent_id": agent,
        "volume": volume,
        "verb": verb,
        "reservation": reservation,
        "size_bytes": size_bytes,
        "plan": plan,
    }


def _apply(target: Target, change: dict[str, Any]) -> None:
    """Request a change and wait until the agent has applied it. Raises: CommandError."""
    from protocol.messages.operator import ChangeVolume
    from quorate.cli.client import run

    run(_ask_and_wait(target, ChangeVolume(**change)))


async def _ask_and_wait(target: Any, change: "ChangeVolume") -> None:
    import asyncio

    from protocol.messages.operator import Done, ListVolumes
    from quorate.cli.client import connect, list_all, send_over
    from quorate.cli.commands.agent.drain import find_agent
    from quorate.cli.target import CommandError

    client = await connect(target)
    try:
        change = replace(change, agent_id=(await find_agent(client, change.agent_id)).agent_id)
        text = (await send_over(client, change, Done)).text
        if change.plan:
            sys.stdout.write(f"would be done: {text}\n")
            return
        name = text.split(":")[0].split()[-1]  # The response has the form `agent volume: …`.
        deadline_s = asyncio.get_running_loop().time() + WAIT_S_MAX
        while True:
            views = await list_all(client, ListVolumes())
            mine = (change.agent_id, name)
            view = next((each for each in views if (each.agent_id, each.volume.id) == mine), None)
            error_text = _error_of(change, view)
            if error_text is None:
                break
            if error_text:
                raise CommandError(f"{change.agent_id} {name}: {error_text}")
            if asyncio.get_running_loop().time() > deadline_s:
                state = view.volume.state.name.lower() if view else "unknown"
                raise CommandError(
                    f"{change.agent_id} {name}: the agent has not responded for {WAIT_S_MAX:.0f} "
                    "s; "
                    f"it is {state}, and the masters keep retrying: see `quorate volume list`"
                )
            await asyncio.sleep(POLL_S)
        sys.stdout.write(f"{text}\n")
    finally:
        await client.close()


def _error_of(change: "ChangeVolume", view: "VolumeView | None") -> str | None:
    """Return the error of a failed change, "" while it is pending, or None if it succeeded."""
    from protocol.messages.values import VolumeState

    if view is None:
        return (
            None
            if change.verb == "destroy"
            else "the agent could not create it; see the agent's log"
        )
    if view.volume.state is not VolumeState.READY or change.verb == "destroy":
        return ""
    return view.fault or None
