"""Find a scheduler's HTTP address through the masters, and get a token for it."""

import asyncio
import time
from typing import NamedTuple

from protocol.messages.operator import (
    FrameworkView,
    IssueSchedulerToken,
    ListFrameworks,
    ListMasters,
    Masters,
    SchedulerToken,
)
from protocol.model.scheduler_labels import ADDRESS_LABEL, CERTIFICATE_LABEL
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, list_all, run, send_over
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError, Target

REGISTRATION_S = 5.0  # A script may run a command directly after `serve &`.
POLL_S = 0.25


class Found(NamedTuple):
    """A scheduler's URL, its published certificate, and the user's token for it."""

    url: str
    certificate: str = ""
    token: SchedulerToken = SchedulerToken()


def find_scheduler(scheduler: SchedulerTarget, target: Target) -> Found:
    """Return the endpoint that the scheduler's latest leader has published.

    Raises: CommandError.
    """

    async def find() -> Found:
        client = await connect(target)
        try:
            view = _choose(scheduler, await _await_registration(client, scheduler.name))
            return await find_endpoint(client, view, target)
        finally:
            await client.close()

    return run(find())


async def find_endpoint(client: OperatorClient, view: FrameworkView, target: Target) -> Found:
    """Return the endpoint of a framework that has an address. Raises: CommandError."""
    labels = {each.name: each.value for each in view.labels}
    certificate = labels.get(CERTIFICATE_LABEL, "")
    found = Found(f"http{'s' if certificate else ''}://{labels[ADDRESS_LABEL]}", certificate)
    if target.is_insecure or not await _has_access_control(client):
        return found
    request = IssueSchedulerToken(framework_id=view.framework_id)
    return found._replace(token=await send_over(client, request, SchedulerToken))


async def _has_access_control(client: OperatorClient) -> bool:
    if await client.is_encrypted():
        return True
    listing = await client.ask(ListMasters())
    return not isinstance(listing, Masters) or listing.has_access_control


async def _await_registration(client: OperatorClient, name: str) -> list[FrameworkView]:
    """Return the schedulers with this name that have an address, or none after `REGISTRATION_S`."""
    deadline = time.monotonic() + REGISTRATION_S
    while True:
        found = [
            view
            for view in await list_all(client, ListFrameworks())
            if view.name == name and any(each.name == ADDRESS_LABEL for each in view.labels)
        ]
        if found or time.monotonic() >= deadline:
            return found
        await asyncio.sleep(POLL_S)


def _choose(scheduler: SchedulerTarget, found: list[FrameworkView]) -> FrameworkView:
    if not found:
        raise CommandError(
            f"no scheduler named {scheduler.name} is registered; start one with "
            f"`quorate {scheduler.group} serve`, or pass --scheduler NAME or --url URL"
        )
    # Any principal can register this name, and the address will receive the user's definitions.
    if len(principals := sorted({view.principal for view in found})) > 1:
        raise CommandError(
            f"the principals {', '.join(principals)} each run a scheduler named {scheduler.name}; "
            "choose one with --url URL"
        )
    return max(found, key=lambda view: (view.state == "connected", view.subscribed_ns))
