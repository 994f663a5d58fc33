"""Find the built-in schedulers, and send them requests on behalf of the caller."""

import asyncio
import contextlib
import time
from collections import Counter
from typing import Any
from urllib.parse import quote

import httpx
import msgspec

from master.core.records import Framework
from master.core.state import State, charge
from protocol.resources import Resources
from protocol.security import delegation
from quorate.cli.output.json_views import plain_resources
from quorate.gateway.api.frameworks import find_framework, visible_frameworks
from quorate.gateway.call import Call, Json
from quorate.schedulers.kinds import KINDS
from schedulers.sdk.http.endpoint import Endpoint
from schedulers.sdk.http.errors import HttpError, unavailable

DEADLINE_S = 10.0
RESPONSE_BYTES_MAX = 32 << 20  # Several times the summary of the most jobs that a scheduler holds.


async def list_schedulers(call: Call) -> Json:
    kind, state = call.choice("kind", tuple(KINDS)), await call.state()
    found = [each for each in visible_frameworks(call, state) if _kind_of(each) == kind]
    found = [each for each in found if _key_of(state, each)]
    found.sort(key=lambda each: (not each.is_connected, each.name != kind, each.name))
    return {
        "schedulers": [
            {"framework_id": each.id, "name": each.name, "principal": each.principal}
            for each in found
        ]
    }


async def list_workloads(call: Call) -> Json:
    """Sum a scheduler's active tasks by name. This stands in for its own lists in the past."""
    state = await call.state()
    framework, name = find_framework(call, state, call.required("scheduler")), call.text("name")
    counts: Counter[tuple[str, str]] = Counter()
    allocated: dict[tuple[str, str], dict[str, int]] = {}
    for task in state.tasks.values():
        if task.framework_id == framework.id and not task.ended_ns:
            key = task.description.name, task.role
            counts[key] += 1
            charge(allocated.setdefault(key, {}), task.resources.scalars)
    shown = [
        key for key in counts if name in ("", key[0].partition(":")[0]) and call.rights.sees(key[1])
    ]

    def view(key: tuple[str, str]) -> Json:
        resources = plain_resources(Resources(allocated[key]))
        return {"name": key[0], "role": key[1], "tasks": counts[key], "allocated": resources}

    return call.page(sorted(shown), view)


def path_of(name: str, *, has_slashes: bool = False) -> str:
    """Return the name of a job or a service as a part of a URL's path. Raises: HttpError."""
    names = name.strip("/").split("/") if has_slashes else [name]
    if any(each in ("", ".", "..") or "/" in each for each in names):
        raise HttpError(400, f"{name!r} is not a valid name", field="name")
    return "/".join(quote(each, safe="") for each in names)


def permissions_in(call: Call, role: str) -> Json:
    """Return which buttons to offer. The scheduler checks the rules again."""
    return {f"may_{action}": call.rights.allows(action, role) for action in ("run", "kill")}


async def ask_scheduler(
    call: Call, framework_id: str, method: str, path: str, body: Json | None = None
) -> Any:
    """Return the JSON response of a scheduler. Raises: HttpError, also for its refusals."""
    framework = find_framework(call, call.gateway.mirror.state, framework_id)
    endpoint = Endpoint.of_labels(framework.labels)
    if endpoint is None or _kind_of(framework) not in KINDS:
        raise HttpError(404, f"framework {framework_id} is not a built-in scheduler")
    if not framework.is_connected:
        raise unavailable(f"the scheduler {framework.name} is not running")
    try:
        request = httpx.Request(method, endpoint.url + path, json=body)
        if call.principal:
            request.headers["authorization"] = _sign(call, framework, request)
        async with (
            asyncio.timeout(DEADLINE_S),
            contextlib.aclosing(await endpoint.send(request, call.gateway.config.tls)) as response,
        ):
            found = await _read_json(response)
    except (httpx.HTTPError, httpx.InvalidURL, TimeoutError, ValueError) as error:
        text = f"the scheduler {framework.name} at {endpoint.address} gave no valid response"
        raise HttpError(502, f"{text}: {str(error) or 'it timed out'}") from None
    if response.is_success:
        return found
    message = found.get("message") if isinstance(found, dict) else None
    # The console would take a 401 for the end of its own session.
    status = response.status_code if response.status_code > 401 else 400
    raise HttpError(status, str(message or f"the scheduler responded with {response.status_code}"))


def _sign(call: Call, framework: Framework, request: httpx.Request) -> str:
    if not (key := _key_of(call.gateway.mirror.state, framework)):
        raise unavailable(f"the scheduler {framework.name} has stored no key for the console yet")
    target = request.url.raw_path
    return delegation.sign_request(key, call.principal, request.method, target, time.time())


def _key_of(state: State, framework: Framework) -> bytes:
    space = state.spaces.by_name.get(framework.name)
    # Any principal can register a framework with the name of another principal's space.
    if space is None or space.owner != framework.principal:
        return b""
    stored = space.items.get(delegation.KEY_NAME)
    return b"" if stored is None else stored.value


async def _read_json(response: httpx.Response) -> Any:
    content = bytearray()
    async for chunk in response.aiter_raw():
        content += chunk
        if len(content) > RESPONSE_BYTES_MAX:
            raise ValueError(f"it exceeds {RESPONSE_BYTES_MAX} bytes")
    try:
        return msgspec.json.decode(content) if content else None
    except msgspec.DecodeError:
        raise ValueError("it is not JSON") from None


def _kind_of(framework: Framework) -> str:
    kinds = (each.value for each in framework.labels if each.name == delegation.KIND_LABEL)
    return "" if framework.is_removed else next(kinds, "")
