"""Run Dask's scheduler as the head and its workers as nodes, through the scheduler's HTTP API."""

import json
from collections.abc import Mapping, Sequence
from typing import Annotated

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
# Dask's own listing of workers, /json/identity.json, fails while they report task metrics. The
# scheduler therefore loads this script, which adds a route with the few facts that are needed.
_PRELOAD = """
from tornado.web import RequestHandler

def dask_setup(scheduler):
    class State(RequestHandler):
        def get(self):
            workers = {
                str(w.name): dict(
                    address=w.address, tasks=len(w.processing), results=len(w.has_what)
                )
                for w in scheduler.workers.values()
            }
            self.write(dict(workers=workers, desired=scheduler.adaptive_target()))

    scheduler.http_application.add_handlers(".*", [("/quorate/state", State)])
"""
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


class SchedulerSize(Settings, frozen=True):
    """The size of the scheduler's task. `mem` is in MiB."""

    cpus: Annotated[float, msgspec.Meta(ge=0.01, le=1000)] = 0.5
    mem: Annotated[float, msgspec.Meta(ge=64, le=1 << 30)] = 512


class DaskSettings(Settings, frozen=True):
    """The `settings` of a Dask cluster. A `port` of 0 is any free one."""

    port: Annotated[int, msgspec.Meta(ge=0, le=65_535)] = 0
    scheduler: SchedulerSize = SchedulerSize()
    scheduler_arguments: tuple[str, ...] = ()
    worker_arguments: tuple[str, ...] = ()


class _Worker(msgspec.Struct):
    address: str
    tasks: int
    results: int


class _State(msgspec.Struct):
    workers: dict[str, _Worker]  # by name
    desired: int


class DaskAdapter(Adapter[DaskSettings]):
    """A worker has one thread for each CPU of its profile, and its size is fixed."""

    settings_type = DaskSettings

    def head_program(self) -> Program:
        settings = self.settings
        arguments = ("--preload", _PRELOAD, *settings.scheduler_arguments)
        return Program(
            ("/bin/sh", "-c", _SCHEDULER, self._python, *arguments),
            Size(settings.scheduler.cpus, round(settings.scheduler.mem)),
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
        state = await self._state()
        # Dask's own estimate considers the duration of the queued tasks and the memory in use.
        missing = max(0, state.desired - len(state.workers))
        reports = {
            node.name: NodeReport(
                used=node.capacity if worker.tasks or missing else Size(),
                containers=worker.tasks,
                holds_data=worker.results > 0,
            )
            for node in nodes
            if (worker := state.workers.get(node.name))
        }
        return Observation(reports, [Pending(self.default_capacity, missing)] if missing else [])

    async def drain(self, node: Node) -> bool:
        """Dask copies the worker's results to other workers, and runs its tasks again there."""
        if (worker := (await self._state()).workers.get(node.name)) is None:
            return True
        url = f"{self.addresses()['dashboard']}/api/v1/retire_workers"
        (await self.http.post(url, json={"workers": [worker.address]})).raise_for_status()
        return node.name not in (await self._state()).workers

    @property
    def _python(self) -> str:
        return f"{self.home}/bin/python" if self.home else "python3"

    async def _state(self) -> _State:
        response = await self.http.get(f"{self.addresses()['dashboard']}/quorate/state")
        return msgspec.json.decode(response.raise_for_status().content, type=_State)
