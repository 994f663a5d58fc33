"""The `quorate batch` commands that change the queue or wait for it."""

import time

import typer

from protocol.support.text import escape
from quorate.cli.commands.batch.listings import ENDED, describe_result, get_job
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import MisuseError

POLL_S, POLL_S_MAX = 0.2, 2.0
TIMED_OUT = 124  # as with timeout(1)


def wait(scheduler: SchedulerTarget, ids: list[str], timeout_s: float) -> int:
    """Report each job on stderr when it has ended, and return the exit status.

    Raises: CommandError.
    """
    client, began = SchedulerClient(scheduler), time.monotonic()
    jobs = [get_job(client, each) for each in ids]  # An unknown ID is reported at once.
    status = 0
    for known in jobs:
        job = known if known["state"] in ENDED else get_job(client, known["id"])
        while job["state"] not in ENDED:
            waited_s = time.monotonic() - began
            if timeout_s and waited_s >= timeout_s:
                typer.echo(
                    f"job {job['id']} is still {job['state']} after {timeout_s:g} s", err=True
                )
                return TIMED_OUT
            time.sleep(min(POLL_S_MAX, max(POLL_S, waited_s / 20)))
            job = get_job(client, job["id"])
        typer.echo(escape(f"job {job['id']} {describe_result(job)}"), err=True)
        status |= job["state"] != "succeeded"
    return status


def cancel(scheduler: SchedulerTarget, ids: list[str], owner: str) -> None:
    """Cancel all of the named jobs, or none if one cannot be found. Raises: CommandError."""
    if bool(ids) == bool(owner):
        raise MisuseError("name either the jobs to cancel or their --owner")
    body = {"ids": ids, "owner": owner}
    cancelled = SchedulerClient(scheduler).request("POST", "/v1/cancel", body, is_idempotent=True)
    for each in cancelled["cancelled"]:
        typer.echo(f"job {each} cancelled")
    for each in sorted(set(ids) - set(cancelled["cancelled"])):
        typer.echo(f"job {each} had already ended")
    if owner and not cancelled["cancelled"]:
        typer.echo(escape(f"{owner} has no unfinished jobs"))


def set_weight(scheduler: SchedulerTarget, owner: str, weight: float, role: str) -> None:
    """Set a user's weight. Raises: CommandError."""
    body = {"owner": owner, "weight": weight, "role": role}
    SchedulerClient(scheduler).request("PUT", "/v1/weight", body, is_idempotent=True)
    typer.echo(escape(f"{owner} has the weight {weight:g}"))
