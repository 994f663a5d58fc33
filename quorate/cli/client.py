"""Send operator requests to masters and agents, and turn failures into command errors."""

import asyncio
import getpass
import socket
import sys
import time
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import replace
from typing import Any, TypeVar

import uvloop

from protocol.credentials import Credentials, CredentialsError, load_credentials
from protocol.errors import Denied, Unavailable
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    Agents,
    Bookings,
    Failed,
    Frameworks,
    ListAgents,
    ListBookings,
    ListFrameworks,
    ListMasters,
    ListOffers,
    ListOperations,
    ListPolicies,
    ListQuotas,
    ListReservations,
    ListRoles,
    ListTasks,
    ListVolumes,
    ListWindows,
    Masters,
    MasterView,
    OfferList,
    Operations,
    OperatorMessage,
    Policies,
    Quotas,
    Reservations,
    Roles,
    Tasks,
    ToldByMember,
    Volumes,
    Windows,
)
from protocol.model.operator_calls import List
from protocol.security.handshake import LinkIdentity
from protocol.support.library_logging import silence_logging
from protocol.transport.operator_client import OperatorClient
from quorate.cli.target import CommandError, MisuseError, RefusedError, Target

MASTERS_MAX = 15
RESPONSE_TIMEOUT_S = 6.0  # Longer than a leader election.
MASTER_S_MAX = 3.0  # One unresponsive master must not delay the status of the others.
REMEDIES = {
    "SECRET_NEEDED": "; pass --credentials FILE",
    "WRONG_SECRET": "; check that the secret in --credentials matches the masters'",
}

T = TypeVar("T")
A = TypeVar("A")

# For each list request: the response type, its field with the items, and an item's page key.
PAGES: dict[type, tuple[type, str, Callable[[Any], str]]] = {
    ListAgents: (Agents, "agents", lambda view: view.agent_id),
    ListFrameworks: (Frameworks, "frameworks", lambda view: view.framework_id),
    ListOffers: (OfferList, "offers", lambda view: view.offer_id),
    ListPolicies: (Policies, "policies", lambda view: view.role),
    ListQuotas: (Quotas, "quotas", lambda view: view.role),
    ListReservations: (
        Reservations,
        "reservations",
        lambda view: f"{view.agent_id}/{view.reservation.id}",
    ),
    ListRoles: (Roles, "roles", lambda view: view.role),
    ListBookings: (Bookings, "bookings", lambda view: view.booking.id),
    ListOperations: (
        Operations,
        "operations",
        lambda view: f"{view.status.framework_id}/{view.status.operation_id}",
    ),
    ListVolumes: (Volumes, "volumes", lambda view: f"{view.agent_id}/{view.volume.id}"),
    ListWindows: (Windows, "windows", lambda view: view.name),
    ListTasks: (Tasks, "tasks", lambda view: f"{view.status.launch:020}"),
}


def run(request: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine to completion on a new event loop.

    Raises: CommandError.
    """
    silence_logging()
    try:
        return uvloop.run(request)
    except ValueError as error:  # An address is not valid.
        raise MisuseError(f"--masters: {error}") from None
    except Denied as error:
        remedy = REMEDIES.get(error.code, "")
        raise CommandError(f"refused: {error}{remedy}") from None
    except Unavailable as error:
        raise CommandError(str(error)) from None


def identify(target: Target, role: LinkRole = LinkRole.OPERATOR) -> LinkIdentity:
    """Return the identity with which this command authenticates.

    Raises: MisuseError if the credentials have no principal with this role.
    """
    name = f"{getpass.getuser()}@{socket.gethostname()}"
    if target.is_insecure:
        return LinkIdentity(role, name, "", Credentials.insecure(), "")
    try:
        credentials = load_credentials(target.credentials)
        principal = _choose_principal(credentials, role)
    except CredentialsError as error:
        raise MisuseError(str(error)) from None
    return LinkIdentity(role, name, principal, credentials, "")


def _choose_principal(credentials: Credentials, role: LinkRole) -> str:
    """A master's own principal serves as an operator too, so that it can restore lost access."""
    try:
        return credentials.principal_for(role)
    except CredentialsError:
        for name in credentials.principals:
            if role == LinkRole.OPERATOR and credentials.may(name, LinkRole.REPLICA):
                return name
        raise


async def connect(target: Target, *, allow_stale: bool = False) -> OperatorClient:
    """Return a client that is connected to the leader.

    With `allow_stale`, a follower may serve reads while there is no leader, and a warning is
    printed.

    Raises: CommandError, Unavailable, Denied.
    """
    client = await OperatorClient.connect(target.masters, identify(target), RESPONSE_TIMEOUT_S)
    if allow_stale:
        client.on_stale_read = _warn_stale
    return client


def _warn_stale(reported: ToldByMember) -> None:
    when = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(reported.stamp_ns / 1e9))
    sys.stderr.write(
        f"no leader: showing the possibly stale state of {reported.master}, last written at {when} "
        f"(entry {reported.index})\n"
    )


async def ask(target: Target, request: OperatorMessage, answer: type[A]) -> A:
    """Send one request to the leader and return its response.

    Raises: CommandError, Unavailable, Denied.
    """
    client = await connect(target)
    try:
        return await send_over(client, request, answer)
    finally:
        await client.close()


async def send_over(client: OperatorClient, request: OperatorMessage, answer: type[A]) -> A:
    """Send a request on an open connection and return its response.

    Raises: CommandError, Unavailable, Denied.
    """
    found = await client.ask(request)
    if isinstance(found, Failed):
        raise RefusedError(found.text or found.reason, found.reason)
    if not isinstance(found, answer):
        raise CommandError(
            f"unexpected response {type(found).__name__}; is the cluster a newer version?"
        )
    return found


async def list_all(client: OperatorClient, request: List) -> list[Any]:
    """Return all items of a paginated list.

    Raises: CommandError, Unavailable, Denied.
    """
    answer, field, key_of = PAGES[type(request)]
    views: list[Any] = []
    while True:
        page: Any = await send_over(client, request, answer)
        views += getattr(page, field)
        if not page.is_more:
            return views
        request = replace(request, after=key_of(views[-1]))


async def fetch_list(target: Target, request: List, *, allow_stale: bool = False) -> list[Any]:
    """Connect to the leader and return all items of a list. See `connect` for `allow_stale`.

    Raises: CommandError, Unavailable, Denied.
    """
    client = await connect(target, allow_stale=allow_stale)
    try:
        return await list_all(client, request)
    finally:
        await client.close()


async def query_all_masters(target: Target) -> list[MasterView]:
    """Return each master's own status. A master that does not respond is marked unreachable.

    Masters that appear in a response are queried too, so one address is enough to find the whole
    cluster.
    """
    own: dict[str, MasterView] = {}
    reported: list[tuple[MasterView, ...]] = []
    asked: set[str] = set()
    waiting = list(target.masters)
    while waiting and len(asked) < MASTERS_MAX:
        asked.update(waiting)
        answers = await asyncio.gather(*[_query_master(target, address) for address in waiting])
        for address, views in zip(waiting, answers, strict=True):
            view = views[0] if views else MasterView(address=address)
            own[view.address] = view
        reported += [views for views in answers if views]
        named = {view.address: None for views in answers for view in views}
        waiting = [address for address in named if address not in asked and address not in own]
    return [_merge_peer_views(own[address], reported) for address in sorted(own)]


def print_master_errors(views: Sequence[MasterView]) -> None:
    """Print on stderr the error of each master that is suspended or unreachable from the leader."""
    for view in views:
        if view.trouble:
            verb = "" if is_suspended(view) else " is unreachable from the leader"
            sys.stderr.write(f"{view.address}{verb}: {view.trouble}\n")


def is_suspended(view: MasterView) -> bool:
    """Return whether a master responds but does not take part in the log."""
    return view.is_reachable and not view.role


def require_leader(views: Sequence[MasterView]) -> None:
    """Raises: CommandError if none of these masters is the leader."""
    if not any(view.role == "leader" for view in views):
        raise CommandError(
            "no leader: a majority of the masters must be reachable, or all of them in a new or "
            "restored cluster"
        )


def _merge_peer_views(view: MasterView, reported: list[tuple[MasterView, ...]]) -> MasterView:
    """Add the leader's knowledge of a master's membership and lag to the master's own status.

    If there is no leader, keep the master's own status, or use its peers' if it is unreachable.
    """
    leading = [views for views in reported if views[0].role == "leader"]
    if leading:
        newest = max(leading, key=lambda views: views[0].term)
        reported = [newest]
        view = replace(view, member=view.member if view.member == "removed" else "")
    for views in reported:
        for known in views:
            is_better = known.member and view.member in ("", "removed")
            if known.address == view.address and is_better:
                trouble = view.trouble or (known.trouble if leading else "")
                view = replace(view, member=known.member, lag=known.lag, trouble=trouble)
    return view


async def _query_master(target: Target, address: str) -> tuple[MasterView, ...]:
    """Return a master's status followed by its view of its peers, or () if it is unreachable."""
    try:
        client = await OperatorClient.connect_agent(address, identify(target), MASTER_S_MAX)
        try:
            return (await send_over(client, ListMasters(), Masters)).masters
        finally:
            await client.close()
    except Unavailable:
        return ()


def now_ns() -> int:
    return time.time_ns()
