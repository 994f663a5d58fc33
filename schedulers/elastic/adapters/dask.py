"""Run Dask's scheduler as the head and its workers as nodes, through the scheduler's HTTP API."""

import json
from collections.abc import Mapping, Sequence
from typing import Annotated, Any

import msgspec

from schedulers.elastic.adapters.adapter import (
    Adapter,
    Node,
    NodeReport,
    Observation,
    Pending,
    Program,
    Settings,
)
from schedulers.elastic.sizes import Size

# The scheduler's default routes, and the API that retires workers, which is off by default.
ROUTES = (
    *(f"distributed.http.scheduler.{each}" for each in ("prometheus", "info", "json", "api")),
    *(f"distributed.http.{each}" for each in ("health", "proxy", "statics")),
)
# `$0` is the interpreter. Only `$HOST` and the ports are expanded, and they come from the SDK.
_CHECK = """command -v "$0" >/dev/null ||
  { echo "there is no Python at $0; set home to an environment that has Dask" >&2; exit 127; }
"$0" -c 'import importlib.util as u, sys; sys.exit(not u.find_spec("distributed"))' ||
  { echo "Dask is not installed for $0; run: $0 -m pip install distributed" >&2; exit 127; }
"""
_SCHEDULER = _CHECK + (
    'exec "$0" -m dask scheduler --host "$HOST" --port "$PORT_SCHEDULER" '
    '--dashboard-address "$HOST:$PORT_HTTP" "$@"'
)
_WORKER = _CHECK + (
    'exec "$0" -m dask worker --host "$HOST" --worker-port "$PORT_WORKER" '
    '--dashboard-address "$HOST:$PORT_HTTP" --no-nanny --local-directory . "$@"'
)


class DaskSettings(Settings, frozen=True):
    """The `settings` of a Dask cluster. `scheduler_mem` is in MiB, and a `port` of 0 is any."""

    port: Annotated[int, msgspec.Meta(ge=0, le=65_535)] = 0
    scheduler_cpus: Annotated[float, msgspec.Meta(ge=0.01, le=1000)] = 0.5
    scheduler_mem: Annotated[int, msgspec.Meta(ge=64, le=1 << 30)] = 512
    scheduler_arguments: tuple[str, ...] = ()
    worker_arguments: tuple[str, ...] = ()


class _Metrics(msgspec.Struct):
    task_counts: dict[str, int] = {}
    managed_bytes: int = 0


class _Worker(msgspec.Struct):
    name: Any
    nthreads: int
    metrics: _Metrics


class _Identity(msgspec.Struct):
    workers: dict[str, _Worker]


class _Counts(msgspec.Struct):
    workers: int
    desired_workers: int


class DaskAdapter(Adapter[DaskSettings]):
    """A worker has one thread for each CPU of its profile, and its size is fixed."""

    settings_type = DaskSettings

    def head_program(self) -> Program:
        settings = self.settings
        return Program(
            ("/bin/sh", "-c", _SCHEDULER, self._python, *settings.scheduler_arguments),
            Size(settings.scheduler_cpus, settings.scheduler_mem),
            {"DASK_DISTRIBUTED__SCHEDULER__HTTP__ROUTES": json.dumps(ROUTES)},
            ports=("scheduler", "http"),
            fixed_ports={"scheduler": settings.port},
            ready_port="http",
            ready_path="/health",
        )

    def addresses(self) -> Mapping[str, str]:
        assert self.head is not None
        return {"scheduler": self.head.url("scheduler", "tcp"), "dashboard": self.head.url("http")}

    def client_files(self) -> Mapping[str, str]:
        return {"dask.yaml": f"scheduler-address: {self.addresses()['scheduler']}\n"}

    def node_overhead(self) -> Size:
        return Size()  # Dask counts the worker's own memory against its limit.

    def node_program(self, node: Node) -> Program:
        arguments = (
            *(self.addresses()["scheduler"], "--name", node.name),
            *("--nthreads", str(max(1, int(node.capacity.cpus)))),
            *("--memory-limit", f"{node.capacity.mem_mib}MiB"),
            *self.settings.worker_arguments,
        )
        command = ("/bin/sh", "-c", _WORKER, self._python, *arguments)
        return Program(command, self.node_overhead(), ports=("worker", "http"))

    async def observe(self, nodes: Sequence[Node]) -> Observation:
        workers = {str(each.name): each for each in (await self._workers()).values()}
        counts = msgspec.json.decode(await self._get("/json/counts.json"), type=_Counts)
        # Dask's own estimate considers the duration of the queued tasks and the memory in use.
        missing = counts.desired_workers - counts.workers
        reports = {
            node.name: _report(node, workers[node.name], is_short=missing > 0)
            for node in nodes
            if node.name in workers
        }
        return Observation(reports, [Pending(self.default_capacity, missing)] * (missing > 0))

    async def drain(self, node: Node) -> bool:
        """Dask copies the worker's results to other workers, and runs its tasks again there."""
        assert self.head is not None
        workers = [key for key, each in (await self._workers()).items() if each.name == node.name]
        if not workers:
            return True
        url = f"{self.head.url('http')}/api/v1/retire_workers"
        response = await self.http.post(url, json={"workers": workers})
        return bool(response.raise_for_status().json())

    @property
    def _python(self) -> str:
        return f"{self.home}/bin/python" if self.home else "python3"

    async def _workers(self) -> dict[str, _Worker]:
        return msgspec.json.decode(await self._get("/json/identity.json"), type=_Identity).workers

    async def _get(self, path: str) -> bytes:
        assert self.head is not None
        return (await self.http.get(self.head.url("http") + path)).raise_for_status().content


def _report(node: Node, worker: _Worker, *, is_short: bool) -> NodeReport:
    counts = worker.metrics.task_counts
    tasks = sum(counts.get(state, 0) for state in ("executing", "long-running", "ready"))
    return NodeReport(
        used=node.capacity if tasks or is_short else Size(),
        containers=tasks,
        holds_data=bool(counts.get("memory") or counts.get("disk") or worker.metrics.managed_bytes),
    )
