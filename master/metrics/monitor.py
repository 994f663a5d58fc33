"""Connects a master's state and decisions to its metrics."""

import asyncio
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import structlog
from prometheus_client import CollectorRegistry

from master.config import MasterConfig
from master.core.acl.records import FilePrincipals
from master.core.settings import SECOND_NS
from master.core.state import State, log_time_of
from master.metrics import discovery
from master.metrics.cluster_totals import read_totals
from master.metrics.survey import AgentSurveyor, Survey
from master.metrics.task_accounts import TaskAccounts
from observability.metrics.account_file import AccountFile
from observability.metrics.cluster import ClusterTotals
from observability.metrics.master import MasterMetrics
from observability.metrics.pacer import BackgroundPacer, Pacer
from observability.metrics.tables import Table, TableCollector
from protocol.model.ids import FrameworkId

if TYPE_CHECKING:
    from observability.metrics.exporter import Response

log = structlog.get_logger()

COUNTERS_FILE = "counters.json"
SAVE_INTERVAL_S = 5.0  # A crash loses the counts since the last save or scrape.
# A survey of more agents than this would delay commits during a scrape. It runs in the background
# instead, and a scrape shows the latest one.
LIVE_AGENTS_MAX = 1000
SURVEY_INTERVAL_S = 10.0
SURVEY_AGE_MAX_NS = 45 * SECOND_NS  # A scrape does not show an older survey.
WATCHED_NS = 600 * SECOND_NS  # Background surveys stop this long after the last scrape.


class MasterMonitor(MasterMetrics, TableCollector):
    """The metrics hooks of a running master. It also prepares and concludes each scrape."""

    def __init__(
        self,
        config: MasterConfig,
        registry: CollectorRegistry,
        read_state: Callable[[], State],
        wall_ns: Callable[[], int] = time.time_ns,
        monotonic_ns: Callable[[], int] = time.monotonic_ns,
    ) -> None:
        self._config = config
        self._read_state = read_state
        self._wall_ns = wall_ns
        self._surveyor = AgentSurveyor(config.zone_attribute)
        self._monotonic_ns = monotonic_ns
        self._survey: Survey | None = None
        self._surveyed_ns = self._scraped_ns = 0
        self._tasks: TaskAccounts | None = None  # Set while this master leads.
        self._leading: asyncio.Task[None] | None = None
        registry.register(self)  # It is first, so that the other collectors see its results.
        super().__init__(registry, self._totals, self._name_of, monotonic_ns)
        self._file = AccountFile(Path(config.data_dir, COUNTERS_FILE), self.accounts)
        self._saving = asyncio.Lock()
        self.routes = {
            discovery.PATH: self._discover,
            discovery.SCHEDULERS_PATH: self._discover_schedulers,
        }
        self.file_principals: FilePrincipals | None = None  # It is None without authentication.

    def serving(self, term: int) -> None:
        super().serving(term)
        if self._tasks is not None and self._leading is not None:
            self._leading.cancel()
            self._tasks.close()
            self._tasks = self._survey = None
            self._file.write()
        if term:
            self._tasks = TaskAccounts(self.accounts, self._read_state())
            self._leading = asyncio.get_running_loop().create_task(self._lead())

    def decided(self, state: Any, decision: Any) -> None:
        # After an internal error the state is rebuilt, and `serving` is called again.
        if decision.events and self._tasks is not None and self._tasks.state is state:
            try:
                self._tasks.observe(decision.events)
            except Exception:  # A fault in the metrics must not fail the command.
                log.exception("cannot update the task metrics")
                self.faulted("metrics")

    def families(self) -> Iterator[Table]:
        return iter(())

    async def before_scrape(self, pacer: Pacer) -> None:
        if (tasks := self._tasks) is None:
            return
        await tasks.charge_inherited(pacer)
        await tasks.leave_overflow(pacer)
        self._scraped_ns = self._monotonic_ns()
        if not self._is_large() or self._scraped_ns - self._surveyed_ns > SURVEY_AGE_MAX_NS:
            await self._survey_agents(pacer)

    async def after_scrape(self) -> None:
        await self._save()

    async def _lead(self) -> None:
        await self.before_scrape(Pacer())  # The first survey is the slowest.
        await asyncio.gather(self._keep_saving(), self._keep_surveying())

    def _is_large(self) -> bool:
        return self._survey is not None and len(self._survey.topology.agents) > LIVE_AGENTS_MAX

    async def _survey_agents(self, pacer: Pacer) -> None:
        tasks, began_ns = self._tasks, self._monotonic_ns()
        survey = await self._surveyor.survey(self._read_state(), self.ledger.reports, pacer)
        if self._tasks is tasks and began_ns >= self._surveyed_ns:
            self._survey, self._surveyed_ns = survey, began_ns

    async def _keep_surveying(self) -> None:
        while True:
            interval = asyncio.sleep(SURVEY_INTERVAL_S)
            if self._is_large() and self._monotonic_ns() - self._scraped_ns <= WATCHED_NS:
                await asyncio.gather(interval, self._survey_agents(BackgroundPacer()))
            else:
                await interval

    async def _keep_saving(self) -> None:
        while True:
            await asyncio.sleep(SAVE_INTERVAL_S)
            await self._save()

    async def _save(self) -> None:
        async with self._saving:
            await self._file.save()

    def _totals(self) -> ClusterTotals | None:
        if self._survey is None:
            return None
        state, excludes = self._read_state(), frozenset(self._config.fairness_excludes)
        return read_totals(state, self._survey, excludes, log_time_of(state, self._wall_ns()))

    def _name_of(self, framework_id: str) -> str:
        framework = self._read_state().frameworks.get(FrameworkId(framework_id))
        return framework.name if framework else framework_id

    async def _discover_schedulers(self, query: Mapping[str, str]) -> "Response":
        from observability.metrics.exporter import Response

        body = discovery.list_scheduler_targets(
            self._read_state(), self._config.cluster, self.file_principals, self._wall_ns() / 1e9
        )
        return Response(200, body, "application/json")

    async def _discover(self, query: Mapping[str, str]) -> "Response":
        from observability.metrics.exporter import Response  # Slow to import, and loaded by now.

        config = self._config
        body = await discovery.list_targets(
            self._read_state(), config.cluster, config.zone_attribute
        )
        return Response(200, body, "application/json")
