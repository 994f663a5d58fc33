"""Refuse the calls that would make replicated objects too large, before they are appended.

Only running a method shows whether it adds or deletes. Near the limit, each call is therefore first
applied to a copy of the objects.
"""

import asyncio
import contextlib
from collections.abc import Mapping

from rlog.client import Refusal
from rlog.kv.messages import SpaceQuotas
from rlog.objects.consumers import Call, Consumers

SHARE = 3 / 8  # of a quota, which also has to hold a second snapshot and the journal


def state_bytes_max(quotas: SpaceQuotas) -> float:
    """Return the limit of the encoded state. A log of release 0.2.0 reports no limits."""
    if quotas == SpaceQuotas():
        return float("inf")
    return max(0, min(quotas.space_bytes, quotas.principal_bytes - quotas.elsewhere_bytes)) * SHARE


async def find_refusals(
    consumers: Consumers, calls: Mapping[int, Call], bytes_max: float
) -> dict[int, Refusal]:
    """Return a refusal for each call that would grow the state past the limit, by its number."""
    trial = consumers.copy()
    content = trial.dump()
    for call in calls.values():
        _apply(trial, call)
    if len(trial.dump()) <= max(bytes_max, len(content)):
        return {}
    refusals = {}
    trial.restore(content)
    for number, call in calls.items():
        await asyncio.sleep(0)
        _apply(trial, call)
        if len(changed := trial.dump()) <= max(bytes_max, len(content)):
            content = changed
            continue
        refusals[number] = Refusal(
            "OVER_QUOTA",
            f"{call.target}.{call.method} would grow the objects from {len(content)} to "
            f"{len(changed)} bytes; the limit is {bytes_max:.0f}: delete entries, or raise the "
            "settings space_bytes_max and principal_bytes_max",
        )
        trial.restore(content)
    return refusals


def _apply(trial: Consumers, call: Call) -> None:
    with contextlib.suppress(Exception):  # The caller gets the exception of the real call.
        trial.bind(call)()
