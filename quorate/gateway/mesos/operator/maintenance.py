"""Mesos' maintenance schedule, on top of advisory windows and drains.

As in Mesos, a schedule only announces maintenance. Tasks are killed when an operator takes a
machine down. The functions that change something take the arguments of their v1 call.
"""

import hashlib
import ipaddress
from collections.abc import Iterable

import msgspec

from master.core.agents.maintenance import AGENTS_MAX, OPAQUE_BYTES_MAX
from master.core.records import Agent, Window
from master.core.state import State
from protocol.messages.operator import ActivateAgent, Done, DrainAgent, EndWindow, ScheduleWindow
from protocol.parsing.addresses import parse_address
from quorate.gateway.call import Call, Json
from quorate.gateway.mesos.wire import codec
from schedulers.sdk.http.errors import HttpError

INT64_MAX = 2**63 - 1


class Machines:
    """Finds the agents of a `MachineID` by its host name or, if it has none, by its IP address."""

    def __init__(self, state: State) -> None:
        self._agents: dict[str, list[Agent]] = {}
        for agent in state.agents.values():
            for name in {value.lower() for value in machine_of(agent).values()}:
                self._agents.setdefault(name, []).append(agent)

    def agents_of(self, machine: Json) -> list[Agent]:
        return self._agents.get(_name_of(machine), [])

    def is_down(self, machine: Json) -> bool:
        agents = self.agents_of(machine)
        return bool(agents) and all(agent.drain for agent in agents)


def machine_of(agent: Agent) -> Json:
    host = parse_address(agent.address)[0] if agent.address else ""
    return {"hostname": agent.hostname} | ({"ip": host} if _is_ip(host) else {})


def show_schedule(state: State) -> Json:
    windows = [_show_window(state, window) for window in state.windows.values()]
    return {"windows": windows} if windows else {}


def show_status(state: State) -> Json:
    machines = Machines(state)
    status: Json = {}
    for machine in _scheduled(state):
        if machines.is_down(machine):
            status.setdefault("down_machines", []).append(machine)
        else:
            status.setdefault("draining_machines", []).append({"id": machine})
    return status


async def update_schedule(call: Call, arguments: Json) -> None:
    """Replace all windows. Those that the new schedule repeats stay as they are."""
    call.require("maintenance", "")
    state, windows = call.gateway.mirror.state, arguments["schedule"].get("windows", [])
    for window in windows:
        _check_window(window)
    kept = _check_machines([machine for each in windows for machine in each["machine_ids"]])
    machines = Machines(state)
    for machine in _scheduled(state):
        if _name_of(machine) not in kept and machines.is_down(machine):
            text = f"machine {_name_of(machine)} is down; bring it up before you unschedule it"
            raise HttpError(400, text)
    native = {
        name: _show_window(state, window)
        for name, window in state.windows.items()
        if not window.is_advisory
    }
    requests = [_request_for(each, machines) for each in windows if each not in native.values()]
    agents = [agent for request in requests for agent in request.agents]
    if len(set(agents)) < len(agents):
        raise HttpError(400, "the schedule names a machine twice, by host name and by IP address")
    wanted = {each.name for each in requests} | {name for name in native if native[name] in windows}
    await _replace(call, [name for name in state.windows if name not in wanted], requests)


async def start_maintenance(call: Call, arguments: Json) -> None:
    """Drain the agents of scheduled machines at once."""
    call.require("maintenance", "")
    for agent in _find_scheduled(call.gateway.mirror.state, arguments, is_down=False):
        await call.ask_leader(DrainAgent(agent_id=agent.id, force=True), Done)


async def stop_maintenance(call: Call, arguments: Json) -> None:
    """Activate the agents of machines that are down, and take the machines off the schedule."""
    call.require("maintenance", "")
    state = call.gateway.mirror.state
    agents, machines = _find_scheduled(state, arguments, is_down=True), Machines(state)
    names = set(map(_name_of, arguments["machines"]))
    ended, requests = [], []
    for window in state.windows.values():
        shown = _show_window(state, window)
        rest = [each for each in shown["machine_ids"] if _name_of(each) not in names]
        if rest != shown["machine_ids"] and (window.is_advisory or not rest):
            ended.append(window.name)
            if rest:
                requests.append(_request_for(shown | {"machine_ids": rest}, machines))
    for agent in agents:
        await call.ask_leader(ActivateAgent(agent_id=agent.id), Done)
    await _replace(call, ended, requests)


async def _replace(call: Call, ended: Iterable[str], requests: list[ScheduleWindow]) -> None:
    for request in requests:
        if len(request.agents) > AGENTS_MAX or len(request.opaque) > OPAQUE_BYTES_MAX:
            raise HttpError(400, f"a window can hold at most {AGENTS_MAX} machines; split it")
    for name in ended:
        await call.ask_leader(EndWindow(name=name), Done)
    for request in requests:
        await call.ask_leader(request, Done)


def _find_scheduled(state: State, arguments: Json, *, is_down: bool) -> list[Agent]:
    listed, machines = arguments.get("machines", []), Machines(state)
    if not _check_machines(listed):
        raise HttpError(400, "the list of machines is empty")
    scheduled = set(map(_name_of, _scheduled(state)))
    for machine in listed:
        name = _name_of(machine)
        if name not in scheduled:
            raise HttpError(400, f"machine {name} is not in the maintenance schedule; add it first")
        if not machines.agents_of(machine):
            raise HttpError(400, f"machine {name} has no registered agent")
        if machines.is_down(machine) != is_down:
            raise HttpError(400, f"machine {name} is {'not' if is_down else 'already'} down")
    return [agent for machine in listed for agent in machines.agents_of(machine)]


def _request_for(window: Json, machines: Machines) -> ScheduleWindow:
    """Return the request for a window. Equal windows get equal names, so a repeat is a no-op."""
    agents = tuple(agent.id for each in window["machine_ids"] for agent in machines.agents_of(each))
    opaque = msgspec.json.encode(window, order="sorted")
    start_ns, duration = (window["unavailability"].get(each) for each in ("start", "duration"))
    start_ns = start_ns["nanoseconds"]
    return ScheduleWindow(
        name=f"mesos-{hashlib.sha256(opaque + ' '.join(agents).encode()).hexdigest()[:12]}",
        agents=agents,
        start_ns=start_ns,
        end_ns=min(INT64_MAX, start_ns + duration["nanoseconds"]) if duration else 0,
        is_advisory=True,
        opaque=opaque,
    )


def _show_window(state: State, window: Window) -> Json:
    if window.opaque:
        try:
            stored = codec.decode(window.opaque, codec.JSON, "maintenance.Window")
            return {"machine_ids": []} | stored
        except HttpError:  # A native client stored other bytes.
            pass
    agents = (state.agents[each] for each in window.agents if each in state.agents)
    machines = {agent.hostname: machine_of(agent) for agent in agents}
    unavailability = {"start": {"nanoseconds": window.start_ns}}
    if window.end_ns:
        unavailability["duration"] = {"nanoseconds": window.end_ns - window.start_ns}
    return {"machine_ids": list(machines.values()), "unavailability": unavailability}


def _scheduled(state: State) -> list[Json]:
    windows = (_show_window(state, each) for each in state.windows.values())
    return [machine for window in windows for machine in window["machine_ids"]]


def _check_window(window: Json) -> None:
    if not window.get("machine_ids"):
        raise HttpError(400, "a maintenance window has no machines")
    if any(each["nanoseconds"] < 0 for each in window["unavailability"].values()):
        raise HttpError(400, "the start and the duration of a window must not be negative")


def _check_machines(machines: list[Json]) -> set[str]:
    """Return the machines' names. Raises: HttpError if one is not valid or is repeated."""
    names: set[str] = set()
    for machine in machines:
        if not (name := _name_of(machine)):
            raise HttpError(400, "a machine needs a `hostname` or an `ip`")
        if machine.get("ip") and not _is_ip(machine["ip"]):
            raise HttpError(400, f"{machine['ip']!r} is not an IP address")
        if name in names:
            raise HttpError(400, f"machine {name} is listed more than once")
        names.add(name)
    return names


def _name_of(machine: Json) -> str:
    return str(machine.get("hostname") or machine.get("ip", "")).lower()


def _is_ip(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True
