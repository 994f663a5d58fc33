"""The process that runs one capacity analysis. It reads a pickled job and writes JSON."""

import pickle
import sys
from typing import Any

import msgspec

from quorate.planning.errors import PlanningError

DAY_S = 86_400


def analyze_history(question: str, url: str, cluster: str, days: int, bill: float) -> Any:
    """Answer `size`, `forecast` or `cost` from Prometheus. Raises: PlanningError."""
    # The gateway imports this module too, and must not load NumPy.
    from observability.capacity import cost, forecast, sizing
    from observability.capacity.prometheus import Prometheus
    from observability.capacity.series import HistoryError

    history = Prometheus.of_last(url, days * DAY_S, cluster)
    try:
        if question == "size":
            return sizing.recommend(*history.read_workloads())
        if question == "forecast":
            return forecast.forecast(history.read_totals(), {})
        return cost.divide_bill(history.read_allocations(), {}, total=bill, period_s=days * DAY_S)
    except HistoryError as error:
        raise PlanningError(str(error)) from None


def main() -> None:
    job = pickle.load(sys.stdin.buffer)  # noqa: S301 - Only the parent process writes to this pipe.
    try:
        outcome = {"result": job()}
    except PlanningError as error:
        outcome = {"error": str(error)}
    sys.stdout.buffer.write(msgspec.json.encode(outcome))
