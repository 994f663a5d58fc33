"""Check that each registered scheduler runs, and how full its store is."""

import asyncio
import http.client
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from urllib.parse import urlsplit

import msgspec

from observability.diagnosis.results import error, ok, summarize, warning
from protocol.credentials import Credentials, load_credentials
from protocol.errors import QuorateError
from protocol.messages.operator import DiagnosticCheck, FrameworkView, ListFrameworks
from protocol.model.scheduler_labels import ADDRESS_LABEL, STORAGE_PATH, pinned_pem
from protocol.security.tls import http_client_context
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import list_all
from quorate.cli.commands.frameworks.authorization import authorization
from quorate.cli.commands.frameworks.discovery import Found, find_endpoint
from quorate.cli.target import CommandError, Target

SCHEDULERS_ASKED_MAX = 50  # Each one costs the leader a token.
RESPONSE_S = 3.0
RESPONSE_BYTES_MAX = 1 << 20
WARNING_SHARE = 0.9  # as in the alert QuorateSchedulerRoleStorageHigh


class RoleUse(msgspec.Struct):
    """One role's part of a store."""

    role: str
    used_bytes: int
    limit_bytes: int


class StorageUse(msgspec.Struct):
    """A scheduler's response at `STORAGE_PATH`."""

    used_bytes: int
    capacity_bytes: int
    is_full: bool
    remedy: str
    roles: list[RoleUse]
    lost_roles: tuple[str, ...] = ()  # They have stored work, but the scheduler gets no offers.


async def check_schedulers(client: OperatorClient, target: Target) -> list[DiagnosticCheck]:
    """Check the schedulers that have an HTTP API, and ask the connected ones about their stores."""
    registered = [
        view
        for view in await list_all(client, ListFrameworks())
        if any(each.name == ADDRESS_LABEL for each in view.labels)
    ]
    views = [view for view in registered if view.state == "connected"]
    credentials = (
        Credentials.insecure() if target.is_insecure else load_credentials(target.credentials)
    )

    async def check(view: FrameworkView) -> list[DiagnosticCheck]:
        try:
            found = await find_endpoint(client, view, target)
            if not target.is_insecure and not found.token.token:
                raise CommandError("the masters issue no tokens")
            use = await asyncio.to_thread(_fetch, found, credentials)
        except (
            QuorateError,
            CommandError,
            OSError,
            ValueError,
            http.client.HTTPException,
        ) as problem:
            remedy = "upgrade it if it is old, and check that this host can reach its address"
            return [warning("storage", f"{view.name} was not checked: {problem}", remedy)]
        return list(check_storage(view.name, use))

    results = await asyncio.gather(*map(check, views[:SCHEDULERS_ASKED_MAX]))
    return [*check_leaders(registered), *(each for checks in results for each in checks)]


def check_leaders(views: Sequence[FrameworkView]) -> Iterator[DiagnosticCheck]:
    """Report the schedulers of which no replica is connected to the masters."""
    if down := [view.name for view in views if view.state != "connected"]:
        remedy = (
            "start a replica, or read its log with `journalctl -u quorate-scheduler`; to retire a "
            "scheduler and kill its tasks, run `quorate framework teardown NAME`"
        )
        yield error("schedulers", f"no replica is running: {summarize(down)}", remedy)
    elif views:
        yield ok("schedulers", f"running: {', '.join(sorted(view.name for view in views))}")


def check_storage(name: str, use: StorageUse) -> Iterator[DiagnosticCheck]:
    """Report the use of one store, and warn of each role that is near its limit."""
    remedy = f"remove workloads that are not needed, or {use.remedy}"
    text = f"{name} uses {_fraction(use.used_bytes, use.capacity_bytes)}"
    used = [each for each in use.roles if each.used_bytes]
    if used:
        parts = (f"{each.role} {_fraction(each.used_bytes, each.limit_bytes)}" for each in used)
        text += f" (by role: {summarize(parts)})"
    yield warning("storage", text, remedy) if use.is_full else ok("storage", text)
    for each in used:
        if each.used_bytes > each.limit_bytes * WARNING_SHARE:
            share = _fraction(each.used_bytes, each.limit_bytes)
            yield warning("storage", f"the role {each.role} uses {share} in {name}", remedy)
    if use.lost_roles:
        text = f"{name} cannot start its work in these roles: {summarize(use.lost_roles)}"
        remedy = "add the roles to the scheduler's list, allow it `run` there, or remove the work"
        yield warning("schedulers", text, remedy)


def _fraction(used_bytes: int, limit_bytes: int) -> str:
    unit, name = (2**10, "KiB") if max(used_bytes, limit_bytes) < 2**20 else (2**20, "MiB")
    return f"{used_bytes / unit:.1f} of {limit_bytes / unit:.1f} {name}"


def _fetch(found: Found, credentials: Credentials) -> StorageUse:
    url = urlsplit(found.url)
    host, is_encrypted = url.hostname or "", url.scheme == "https"
    # Any principal can register an address, so it gets a token and never the user's secret.
    token = replace(found.token, is_required=True)
    headers = authorization(credentials, token, host, is_encrypted=is_encrypted)
    connection = http.client.HTTPConnection(host, url.port, RESPONSE_S)
    if is_encrypted:
        context = http_client_context(credentials.tls, pinned_pem(found.certificate))
        connection = http.client.HTTPSConnection(
            host, url.port, timeout=RESPONSE_S, context=context
        )
    with closing(connection):
        connection.request("GET", STORAGE_PATH, headers=headers)
        response = connection.getresponse()
        if response.status != 200:
            raise CommandError(f"it responded with status {response.status}")
        return msgspec.json.decode(response.read(RESPONSE_BYTES_MAX), type=StorageUse)
