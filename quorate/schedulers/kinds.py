"""The table of the built-in schedulers. A scheduler's modules are imported only on request."""

import pkgutil
from collections.abc import Iterable
from typing import Any, NamedTuple

from protocol.messages.values import Label
from protocol.model.scheduler_labels import ADDRESS_LABEL
from protocol.security.delegation import KIND_LABEL


class Kind(NamedTuple):
    """One built-in scheduler."""

    name: str  # The default framework name, and the value of the label `KIND_LABEL`.
    group: str  # The command group, as in `quorate service serve`.
    port: int  # The default port of its HTTP API.
    metrics_port: int  # The default port of its metrics under `quorate scheduler`.
    lease_s: float
    routes_module: str  # The module that has `ROUTES`.
    metrics_module: str = ""  # The module that has `samples`, if the kind has metrics of its own.

    def routes(self) -> Any:
        """Import the routes of its HTTP API."""
        return pkgutil.resolve_name(f"{self.routes_module}:ROUTES")

    def samples(self) -> Any:
        """Import the function that reads a leader's metrics."""
        if not self.metrics_module:
            return lambda _: ()
        return pkgutil.resolve_name(f"{self.metrics_module}:samples")


SERVICES = Kind(
    "services",
    "service",
    8080,
    9720,
    1.5,
    "schedulers.services.api.routes",
    "schedulers.services.metrics",
)
# Its lease is far below a job's default window, and long enough for a burst of due runs.
CRON = Kind("cron", "cron", 4400, 9721, 5.0, "schedulers.cron.api", "schedulers.cron.metrics")
# Loading or compacting a long queue takes seconds.
BATCH = Kind(
    "batch", "batch", 12321, 9722, 10.0, "schedulers.batch.api", "schedulers.batch.metrics"
)
AURORA = Kind("aurora", "aurora", 8081, 9723, 5.0, "schedulers.aurora.api")
# The managed systems keep working without a leader.
ELASTIC = Kind("elastic", "elastic", 8192, 9724, 5.0, "schedulers.elastic.api")

KINDS = {kind.name: kind for kind in (SERVICES, CRON, BATCH, AURORA, ELASTIC)}
# The kinds of workloads, with the scheduler that runs each.
WORKLOAD_KINDS = {"service": SERVICES, "stateful": SERVICES} | {
    kind.group: kind for kind in (CRON, BATCH, AURORA, ELASTIC)
}


def kind_of(name: str, labels: Iterable[Label]) -> Kind | None:
    """Return the kind of a framework, or None if it is not a built-in scheduler.

    Up to release 0.2.0, batch, Aurora and elastic have no label, so their default names count.
    """
    values = {each.name: each.value for each in labels}
    return KINDS.get(values.get(KIND_LABEL, name if ADDRESS_LABEL in values else ""))
