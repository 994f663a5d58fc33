"""Read usage history from the HTTP API of Prometheus."""

import math
import time
from collections import defaultdict
from dataclasses import dataclass, replace
from typing import Any, Literal, TypeAlias
from urllib.parse import urlsplit

import httpx
import msgspec
import numpy as np

from observability.capacity.series import (
    CPUS,
    MEM,
    HistoryError,
    Series,
    format_span,
    format_time,
)
from observability.capacity.workloads import CAPACITY, Workload, name_uniquely
from protocol.parsing.numbers import show

POINTS_PER_REQUEST = 1000  # Prometheus allows 11,000, but also limits the samples of one query.
POINTS_MAX = 200_000
STEP_S_MIN, STEP_S_MAX = 60, 300  # Bounds of the default step. A rate needs two scrapes per step.
CONNECT_S, RESPONSE_S = 5.0, 120.0
WORKLOAD = ("framework", "role", "workload")

# The samples by Unix time, for the values of the name's labels and the resource.
Samples: TypeAlias = dict[tuple[tuple[str, ...], str], dict[float, float]]


class _Result(msgspec.Struct):
    metric: dict[str, str]
    values: list[tuple[float, str]]


class _Data(msgspec.Struct):
    result: list[_Result]


class _Response(msgspec.Struct):
    status: str
    error: str = ""
    data: _Data | None = None


@dataclass(frozen=True, slots=True)
class Prometheus:
    """The history of one cluster in a Prometheus server. All methods raise HistoryError.

    `url` may contain `user:password@`. `cluster` selects a value of the label `cluster`.
    """

    url: str
    start_s: float
    end_s: float
    step_s: int = 0  # 0 selects a step that suits the period.
    cluster: str = ""

    @classmethod
    def of_last(cls, url: str, seconds: float, cluster: str = "") -> "Prometheus":
        """Return the history of the period that ends now."""
        now_s = time.time()
        return cls(url, now_s - seconds, now_s, cluster=cluster)

    def read_workloads(self) -> tuple[list[Series], list[Series]]:
        """Return the usage of each workload's busiest task, and its latest request per task."""
        metric, by = "quorate_workload_task_used_max", ",".join(WORKLOAD)
        cpus = self._over_step("avg_over_time", metric, f'resource="{CPUS}"')
        mem = self._over_step("max_over_time", metric, f'resource="{MEM}"')
        used = self._query(f"max by (cluster,{by},resource) ({cpus} or {mem})", WORKLOAD, metric)
        requested = self._over_step("last_over_time", "quorate_workload_requested")
        tasks = self._over_step("last_over_time", "quorate_workload_tasks")
        each = f"{requested} / ignoring (resource) group_left {tasks}"
        requests = self._query(f"max by (cluster,{by},resource) ({each})", WORKLOAD, is_latest=True)
        unique = name_uniquely(Workload(*key) for key, _ in used if set(key) != {"other"})
        names: dict[tuple[str, ...], str] = {tuple(key): name for key, name in unique.items()}
        workloads = {name: key for key, name in unique.items()}
        usage = [replace(one, workload=workloads[one.name]) for one in _to_series(used, names)]
        return usage, _to_series(requests, names)

    def read_totals(self, measure: Literal["allocated", "used"] = "allocated") -> list[Series]:
        """Return the cluster's peak allocation or usage, and its capacity."""
        metric = f"quorate_resources_{measure}"
        peaks = self._over_step("max_over_time", metric, 'resource!="ports"')
        capacity = self._over_step("last_over_time", "quorate_resources_capacity")
        return [
            *_to_series(
                self._query(f"max by (cluster,resource) ({peaks})", (), metric), {(): measure}
            ),
            *_to_series(self._query(f"max by (cluster,resource) ({capacity})", ()), {(): CAPACITY}),
        ]

    def read_allocations(self) -> list[Series]:
        """Return each role's mean allocation, and the capacity including inactive agents."""
        metric = "quorate_resources_capacity"
        active = f"max by (cluster,resource) ({self._over_step('avg_over_time', metric)})"
        unavailable = self._over_step("avg_over_time", "quorate_resources_unavailable")
        inactive = f"sum by (cluster,resource) (max by (cluster,resource,state) ({unavailable}))"
        capacity = self._query(f"{active} + {inactive} or {active}", (), metric)
        metric = "quorate_role_allocated_seconds_total"
        held = self._query(
            f"sum by (cluster,role,resource) ({self._over_step('rate', metric)})", ("role",), metric
        )
        # A role without tasks has no series, which is no gap as long as the cluster was scraped.
        filled = {
            (labels, resource): {at: by_time.get(at, 0.0) for at in capacity[(), resource]}
            for (labels, resource), by_time in held.items()
            if ((), resource) in capacity
        }
        roles = {key: f"{key[0]}/" if key[0] == CAPACITY else key[0] for key, _ in filled}
        return _to_series(filled, roles) + _to_series(capacity, {(): CAPACITY})

    @property
    def _step_s(self) -> int:
        usual = min(max((self.end_s - self.start_s) // 100, STEP_S_MIN), STEP_S_MAX)
        return self.step_s or int(usual)

    def _over_step(self, function: str, metric: str, *matchers: str) -> str:
        if self.cluster:
            matchers += (f"cluster={msgspec.json.encode(self.cluster).decode()}",)
        return f"{function}({metric}{{{','.join(matchers)}}}[{self._step_s}s])"

    def _query(
        self, query: str, labels: tuple[str, ...], required: str = "", *, is_latest: bool = False
    ) -> Samples:
        """Evaluate a query at each step. If it finds nothing, an error names `required`."""
        step_s = self._step_s
        points = 1 if is_latest else max(int((self.end_s - self.start_s) // step_s), 1)
        if points > POINTS_MAX:
            raise HistoryError(
                f"the period has {points} steps, but the limit is {POINTS_MAX}; "
                "shorten it or raise --step"
            )
        first_s = int(self.end_s) - (points - 1) * step_s
        samples: Samples = defaultdict(dict)
        clusters = set()
        with httpx.Client(timeout=httpx.Timeout(RESPONSE_S, connect=CONNECT_S)) as client:
            for done in range(0, points, POINTS_PER_REQUEST):
                last = min(done + POINTS_PER_REQUEST, points) - 1
                span = {"start": first_s + done * step_s, "end": first_s + last * step_s}
                for result in self._request(client, {"query": query, "step": step_s, **span}):
                    clusters.add(result.metric.get("cluster", ""))
                    key = tuple(result.metric.get(label, "") for label in labels)
                    # Each value describes the step that ends at its time.
                    for at_s, text in result.values:
                        if math.isfinite(value := float(text)):
                            samples[key, result.metric.get("resource", "")][at_s - step_s] = value
        if len(clusters) > 1:
            raise HistoryError(
                f"Prometheus has several clusters: {', '.join(map(show, sorted(clusters)))}; "
                "select one with --cluster"
            )
        if required and not samples:
            of_cluster = f" for the cluster {show(self.cluster)}" if self.cluster else ""
            raise HistoryError(
                f"Prometheus at {self._shown_url} has no samples of {required}{of_cluster} in the "
                f"{format_span(self.end_s - self.start_s)} until {format_time(self.end_s)}; check "
                "that it scrapes the masters (see `quorate monitoring export`) and that tasks ran"
            )
        return dict(samples)

    def _request(self, client: httpx.Client, parameters: dict[str, Any]) -> list[_Result]:
        where = f"Prometheus at {self._shown_url}"
        try:
            url = self._full_url.rstrip("/").removesuffix("/api/v1") + "/api/v1/query_range"
            response = client.get(url, params=parameters, follow_redirects=True)
        except (httpx.InvalidURL, httpx.UnsupportedProtocol, ValueError):
            raise HistoryError(
                f"{show(self._shown_url)} is not a URL; use a form such as http://HOST:9090"
            ) from None
        except httpx.HTTPError as error:
            raise HistoryError(
                f"{where} does not respond ({str(error) or type(error).__name__}); check the URL "
                "and that Prometheus is running"
            ) from None
        if response.status_code in (401, 403):
            raise HistoryError(
                f"{where} refused the request with status {response.status_code}; "
                "use a URL of the form https://USER:PASSWORD@HOST:PORT"
            )
        try:
            answer = msgspec.json.decode(response.content, type=_Response)
        except msgspec.MsgspecError:
            raise HistoryError(
                f"{self._shown_url} does not serve the API of Prometheus (status "
                f"{response.status_code}); give the address of the Prometheus server"
            ) from None
        if answer.status != "success" or answer.data is None:
            raise HistoryError(
                f"{where} failed the query: {show(answer.error)}; try a shorter period"
            )
        return answer.data.result

    @property
    def _full_url(self) -> str:
        return self.url if "://" in self.url else f"http://{self.url}"

    @property
    def _shown_url(self) -> str:
        """The URL without its password."""
        try:
            parts = urlsplit(self._full_url)
        except ValueError:
            return self.url.rpartition("@")[2]
        return parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()


def _to_series(samples: Samples, names: dict[tuple[str, ...], str]) -> list[Series]:
    return [
        Series(names[labels], resource, *np.array(sorted(by_time.items())).T)
        for (labels, resource), by_time in sorted(samples.items())
        if labels in names
    ]
