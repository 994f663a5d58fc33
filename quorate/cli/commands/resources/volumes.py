"""`quorate volume`: reserved disk that outlives tasks, made, resized and destroyed."""

import sys
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Any

import typer

from protocol.support.flags import Yes, confirm
from quorate.cli.options import Plan, group_of, on_cluster
from quorate.cli.target import Target

if TYPE_CHECKING:
    from protocol.messages.operator import ChangeVolume, VolumeView

WAIT_S_MAX = 60.0
POLL_S = 0.2

app = group_of(
    "volumes",
    "List the volumes and who uses them; or create, resize and destroy them.",
)

Agent = Annotated[str, typer.Argument(metavar="AGENT")]
Volume = Annotated[str, typer.Argument(metavar="VOLUME")]
Size = Annotated[str, typer.Argument(metavar="SIZE", help="Such as 20GiB.")]


@app.command("create")
@on_cluster
def create_volume(
    target: Target,
    agent: Agent,
    reservation: Annotated[str, typer.Argument(metavar="RESERVATION", help="Whose disk it takes.")],
    size: Size,
    name: Annotated[str, typer.Option(metavar="NAME")] = "",
    shared: Annotated[
        bool, typer.Option("--shared", help="Several tasks may use it at once.")
    ] = False,
    disk: Annotated[
        str,
        typer.Option(metavar="NAME", help="disk.… or mount.… of the reservation; else its disk."),
    ] = "",
    plan: Plan = False,
) -> None:
    """Make a volume of reserved disk, for tasks of the reservation's role and those below it."""
    change = _change(agent, name, "create", size=size, reservation=reservation, plan=plan)
    change |= {"is_shared": shared, "disk": disk}
    _do(target, change)


@app.command("resize")
@on_cluster
def resize_volume(
    target: Target,
    agent: Agent,
    volume: Volume,
    size: Size,
    plan: Plan = False,
) -> None:
    """Make a volume larger, from its reservation, or smaller, if what is in it fits."""
    change = _change(agent, volume, "resize", size=size, plan=plan)
    _do(target, change)


@app.command("destroy")
@on_cluster
def destroy_volume(
    target: Target,
    agent: Agent,
    volume: Volume,
    yes: Yes = False,
    plan: Plan = False,
) -> None:
    """Delete a volume and all that is in it; nobody can bring it back."""
    question = f"delete volume {volume} of {agent} and all that is in it?"
    confirm(question, is_agreed=yes or plan)
    change = _change(agent, volume, "destroy", plan=plan)
    _do(target, change)


def _change(
    agent: str, volume: str, verb: str, *, size: str = "", reservation: str = "", plan: bool
) -> dict[str, Any]:
    from protocol.resources import parse_resources
    from quorate.cli.target import MisuseError

    size_bytes = 0
    if size:
        try:
            size_bytes = parse_resources(f"disk:{size}").scalars.get("disk", 0)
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


def _do(target: Target, change: dict[str, Any]) -> None:
    """Ask for a change, and wait until the agent has done it. Raises: CommandError."""
    from protocol.messages.operator import ChangeVolume
    from quorate.cli.client import run

    run(_ask_and_wait(target, ChangeVolume(**change)))


async def _ask_and_wait(target: Any, change: "ChangeVolume") -> None:
    import asyncio

    from protocol.messages.operator import Done, ListVolumes
    from quorate.cli.client import ask_over, connect, list_all
    from quorate.cli.commands.agent.drain import find_agent
    from quorate.cli.target import CommandError

    client = await connect(target)
    try:
        change = replace(change, agent_id=(await find_agent(client, change.agent_id)).agent_id)
        text = (await ask_over(client, change, Done)).text
        if change.plan:
            sys.stdout.write(f"would be done: {text}\n")
            return
        name = text.split(":")[0].split()[-1]  # `agent volume: …`
        deadline_s = asyncio.get_running_loop().time() + WAIT_S_MAX
        while True:
            views = await list_all(client, ListVolumes())
            mine = (change.agent_id, name)
            view = next((each for each in views if (each.agent_id, each.volume.id) == mine), None)
            fault = _fault_of(change, view)
            if fault is None:
                break
            if fault:
                raise CommandError(f"{change.agent_id} {name}: {fault}")
            if asyncio.get_running_loop().time() > deadline_s:
                state = view.volume.state.name.lower() if view else "unknown"
                raise CommandError(
                    f"{change.agent_id} {name}: its agent has not answered for {WAIT_S_MAX:.0f} s; "
                    f"it is {state}, and the masters go on asking: see `quorate volume`"
                )
            await asyncio.sleep(POLL_S)
        sys.stdout.write(f"{text}\n")
    finally:
        await client.close()


def _fault_of(change: "ChangeVolume", view: "VolumeView | None") -> str | None:
    """Return why a change failed, nothing while it is not known, None when it is done."""
    from protocol.messages.values import VolumeState

    if view is None:
        return None if change.verb == "destroy" else "its agent could not make it; see its log"
    if view.volume.state is not VolumeState.READY or change.verb == "destroy":
        return ""
    return view.fault or None
