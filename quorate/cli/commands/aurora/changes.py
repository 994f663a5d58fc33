"""The `quorate aurora` commands that change jobs."""

import time
from collections.abc import Sequence

import typer

from protocol.support.text import escape
from quorate.cli.commands.aurora.arguments import JOBS, Json, read_key, read_selection
from quorate.cli.commands.aurora.listings import format_time, print_event
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError, MisuseError

POLL_S = 0.5
REACHED = {"RUNNING": ("RUNNING", "FINISHED"), "FINISHED": ("FINISHED",)}
STUCK = ("PENDING", "THROTTLED")
QUIET_S = 5.0  # A reason for waiting is printed only after this time.


def create(
    scheduler: SchedulerTarget, text: str, path: str, bindings: Sequence[str], state: str
) -> None:
    """Create a job, and wait until its instances have reached a state."""
    from quorate.cli.commands.aurora import files

    if state not in ("PENDING", *REACHED):
        raise MisuseError(f"--wait-until {state}: expected PENDING, RUNNING or FINISHED")
    key = read_key(text)
    loaded = files.load(key, path, bindings)
    if state == "FINISHED" and loaded.job.service:
        raise MisuseError("a service never finishes; use --wait-until RUNNING")
    job = files.submit(scheduler, JOBS, loaded)
    typer.echo(f"Created {key} with {_count(job['active'])} in the role {job['role']}.")
    if state in REACHED:
        _await_state(SchedulerClient(scheduler), key, state)


def kill(scheduler: SchedulerTarget, text: str) -> None:
    """Kill instances, and wait until they have stopped."""
    key, numbers = read_selection(text)
    client = SchedulerClient(scheduler)
    killed = client.request("POST", f"{JOBS}/{key}/kill", {"instances": numbers})["instances"]
    while any(
        each["state"] in ("KILLING", "PREEMPTING", "DRAINING") and each["instance"] in killed
        for each in client.get(f"{JOBS}/{key}")["instances"]
    ):
        time.sleep(POLL_S)
    typer.echo(f"Killed {_count(len(killed))} of {key}.")


def restart(scheduler: SchedulerTarget, text: str, config: Json) -> None:
    """Restart instances in batches."""
    key, numbers = read_selection(text)
    client, body = SchedulerClient(scheduler), {"instances": numbers, "update_config": config}
    _follow(client, client.request("POST", f"{JOBS}/{key}/restart", body), "ROLLED_FORWARD")


def start_update(
    scheduler: SchedulerTarget, text: str, path: str, bindings: Sequence[str], *, waits: bool
) -> None:
    """Start an update."""
    from quorate.cli.commands.aurora import files

    key, numbers = read_selection(text)
    update = files.submit(scheduler, "/v1/updates", files.load(key, path, bindings), numbers)
    if update is None:
        typer.echo(f"The instances of {key} already match the definition.")
    elif waits:
        _follow(SchedulerClient(scheduler), update, "ROLLED_FORWARD")
    else:
        typer.echo(f"Started the update {update['id']}; see `quorate aurora update info {key}`.")


def control_update(scheduler: SchedulerTarget, text: str, action: str, *, waits: bool) -> None:
    """Pause, resume, pulse, abort or roll back a job's update."""
    client, key = SchedulerClient(scheduler), read_key(text)
    update = client.request("POST", f"{JOBS}/{key}/updates/{action}", {})
    typer.echo(f"The update {update['id']} is {update['status']}.")
    if waits and update["is_active"]:
        _follow(client, update, "ROLLED_BACK" if "BACK" in update["status"] else "ROLLED_FORWARD")


def schedule(scheduler: SchedulerTarget, text: str, path: str, bindings: Sequence[str]) -> None:
    """Add or replace a cron job."""
    from quorate.cli.commands.aurora import files

    key = read_key(text)
    job = files.submit(scheduler, "/v1/cron", files.load(key, path, bindings))
    typer.echo(f"Scheduled {key}. Its next run is at {format_time(job['next_run_at'])}.")


def deschedule(scheduler: SchedulerTarget, text: str) -> None:
    """Remove a job's schedule."""
    key = read_key(text)
    SchedulerClient(scheduler).request("DELETE", f"{JOBS}/{key}/cron")
    typer.echo(f"Removed the schedule of {key}.")


def start_run(scheduler: SchedulerTarget, text: str) -> None:
    """Start a run of a cron job."""
    key = read_key(text)
    job = SchedulerClient(scheduler).request("POST", f"{JOBS}/{key}/cron/start", {})
    typer.echo(f"Started {_count(job['active'])} of {key}.")


def _count(instances: int) -> str:
    return f"{instances} instance{'s' * (instances != 1)}"


def _await_state(client: SchedulerClient, key: str, state: str) -> None:
    started, reported = time.monotonic(), set[tuple[int, str]]()
    while True:
        instances = client.get(f"{JOBS}/{key}")["instances"]
        if not instances:
            raise CommandError(f"{key} was killed")
        if failed := next((each for each in instances if each["state"] == "FAILED"), None):
            raise CommandError(
                f"instance {failed['instance']} failed: {failed['message']}; see "
                f"`quorate logs {failed['task_id']}`"
            )
        if all(each["state"] in REACHED[state] for each in instances):
            typer.echo(f"All instances are {state}.")
            return
        if time.monotonic() > started + QUIET_S:
            _report_waiting(instances, reported)
        time.sleep(POLL_S)


def _report_waiting(instances: list[Json], reported: set[tuple[int, str]]) -> None:
    """Print the reason of the first instance that waits, once for each state."""
    each = next((each for each in instances if each["state"] in STUCK), None)
    if each is not None and (each["instance"], each["state"]) not in reported:
        reported.add((each["instance"], each["state"]))
        text = f"Instance {each['instance']} is {each['state']}: {each['message']}"
        typer.echo(escape(text), err=True)


def _follow(client: SchedulerClient, update: Json, goal: str) -> None:
    """Print an update's events until it ends. Raises: CommandError unless it ends in `goal`."""
    route, printed, reported = f"{JOBS}/{update['key']}", -1, set[tuple[int, str]]()
    changed = time.monotonic()
    while True:
        for event in (each for each in update["events"] if each["number"] > printed):
            print_event(event)
            changed = time.monotonic()
        printed = update["events"][-1]["number"]
        if not update["is_active"]:
            break
        if time.monotonic() > changed + QUIET_S:
            instances, changed = client.get(route)["instances"], time.monotonic()
            _report_waiting([e for e in instances if e["instance"] in update["working"]], reported)
        time.sleep(POLL_S)
        history = client.get(f"{route}/updates")
        update = next((each for each in history if each["id"] == update["id"]), history[-1])
    if update["status"] != goal:
        raise CommandError(f"the {update['kind']} of {update['key']} ended as {update['status']}")
