"""Answer the questions of `quorate capacity`. They cover all roles, so they need a wide `view`."""

import math
import time
from collections.abc import Awaitable, Callable
from functools import partial

from quorate.gateway.analyses import Job
from quorate.gateway.analysis_worker import DAY_S, analyze_history
from quorate.gateway.call import Call, Json
from quorate.planning.fit import fit
from quorate.planning.reader import read_history, read_placement
from quorate.planning.scenario import Scenario, parse_scenario
from quorate.planning.shape import parse_shape
from quorate.planning.simulate import simulate
from schedulers.sdk.http.errors import HttpError

HISTORY_DAYS = {"size": 14, "forecast": 90, "cost": 30}
DAYS_MAX = 365
BILL_MAX = 1e12


async def analyze_usage(call: Call) -> Json:
    """Answer the question that the last part of the request's path names."""
    call.require("view", "")
    config, question = call.gateway.config, call.request.scope["path"].rpartition("/")[2]
    if not config.prometheus:
        text = "this analysis needs Prometheus; give its URL in the master's setting `prometheus`"
        raise HttpError(422, text)
    arguments = (_days(call, HISTORY_DAYS[question]), _bill(call))

    async def prepare() -> Job:
        return partial(analyze_history, question, config.prometheus, config.cluster, *arguments)

    return await _poll(call, prepare)


async def count_fitting(call: Call) -> Json:
    call.require("view", "")
    scenario = _scenario(call)
    shape = parse_shape(
        cpus=call.required("cpus"), mem=call.required("mem"), role=call.text("role") or "default"
    )

    async def prepare() -> Job:
        placement = await read_placement(await call.gateway.connections.leader(call.principal))
        return partial(fit, placement, shape, scenario)

    return await _poll(call, prepare)


async def simulate_change(call: Call) -> Json:
    call.require("view", "")
    scenario, since_ns = _scenario(call), time.time_ns() - _days(call, 7) * DAY_S * 10**9

    async def prepare() -> Job:
        client = await call.gateway.connections.local(call.principal)
        history = await read_history([client], since_ns=since_ns, until_ns=0)
        return partial(simulate, history, scenario)

    return await _poll(call, prepare)


async def _poll(call: Call, prepare: Callable[[], Awaitable[Job]]) -> Json:
    return await call.gateway.analyses.poll(str(call.request.url), prepare)


def _scenario(call: Call) -> Scenario:
    """Parse the changes to the cluster. Spaces separate the items of a parameter."""
    return parse_scenario(
        without=call.text("without").split(),
        add_agents=call.text("add_agents").split(),
        guarantees=call.text("guarantees").split(),
        limits=call.text("limits").split(),
        weights=call.text("weights").split(),
    )


def _days(call: Call, default: int) -> int:
    days = call.number("days") if call.text("days") else default
    if not 1 <= days <= DAYS_MAX:
        raise HttpError(400, f"expected 1 to {DAYS_MAX}", field="days")
    return days


def _bill(call: Call) -> float:
    try:
        bill = float(call.text("bill") or 100)
    except ValueError:
        bill = math.nan
    if not 0 < bill <= BILL_MAX:
        raise HttpError(400, f"expected a number above 0 and up to {BILL_MAX:g}", field="bill")
    return bill
