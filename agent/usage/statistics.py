"""Samples the usage of running containers and sums it per framework and role."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from functools import reduce
from itertools import islice

import structlog

from agent.checkpoint import CheckpointLoop
from agent.containerizer.container import describe_oom_kills
from agent.containerizer.interface import Containerizer
from agent.core.state import State
from agent.core.status_updates import ChildOutOfMemory
from agent.disk.usage import measure
from agent.metrics_hooks import AgentHooks
from agent.paths import Paths
from agent.rpc.master_session import Session
from agent.usage.backlog import UsageBacklog
from agent.usage.progress_file import ProgressFile
from agent.usage.series import Series
from agent.usage.workloads import COUNTERS, ZEROS, WorkloadMeter, add_counts, estimate_final_memory
from protocol.messages.agent import AgentUsage, FrameworkUsage
from protocol.messages.operator import ListUsage, TaskUsage, Usages
from protocol.messages.values import CONTAINER_USAGE_UNSET, ContainerUsage
from protocol.model.ids import task_key

log = structlog.get_logger()

Owner = tuple[str, str]  # Framework id and role.

SAMPLES_PER_ITERATION = 16  # Samples per event loop iteration. Each one reads a few small files.
SANDBOXES_PER_SWEEP = 8
ENTRIES_MAX = 20_000  # Files measured per sandbox. The size of a larger sandbox is underestimated.
USAGES_MAX = 500  # Tasks per response.


@dataclass(frozen=True, slots=True)
class Sweep:
    """The latest usage sample of every running container, keyed by launch."""

    usages: Mapping[int, ContainerUsage]
    series: Series


@dataclass(slots=True)
class Statistics:
    """Samples every container each `interval_s` and keeps the recent samples.

    A report carries the growth of each workload's counters. For masters of release 0.1.0 it also
    carries a running total per framework, in which an exited container stays until the master has
    received it and the framework has no running container.
    """

    containerizer: Containerizer
    loop: CheckpointLoop
    session: Session
    hooks: AgentHooks
    interval_s: float
    paths: Paths
    on_sweep: Callable[[Sweep], AgentUsage] = lambda sweep: AgentUsage()  # Adds the slack estimate.
    series: Series = field(default_factory=Series)
    clock_ns: Callable[[], int] = lambda: 0
    meter: WorkloadMeter = field(default_factory=WorkloadMeter)
    backlog: UsageBacklog = field(default_factory=UsageBacklog)
    _progress: ProgressFile | None = None
    ended_usages: dict[Owner, ContainerUsage] = field(default_factory=dict)
    ended: dict[int, None] = field(default_factory=dict)  # Launches counted in `ended_usages`.
    # `ended_usages` as last sent to the master.
    _reported: dict[Owner, ContainerUsage] = field(default_factory=dict)
    _unmeasured: dict[int, None] = field(default_factory=dict)  # Sandboxes left in this round.

    def resume(self, *, is_stored: bool) -> None:
        """Continue from the previous process's counts. Call this before adopting containers."""
        self.meter.began_ns = self.clock_ns()
        if is_stored:
            self._progress = ProgressFile(self.paths.usage, self.meter, self.backlog)
        if self._progress is None or not self._progress.load():
            self.meter.skip_past_usage(self.loop.state.tasks)

    def on_container_exit(self, launch: int, usage: ContainerUsage) -> None:
        """Add an exited container's final usage, or its last sample, to its framework's sum."""
        record = self.loop.state.tasks.get(launch)
        if record is not None and launch not in self.ended:
            owner = (record.framework_id, record.role)
            samples = (usage, *self.series.samples_of(launch)[-1:])
            grown = {name: max(getattr(each, name) for each in samples) for name in COUNTERS}
            before = self.ended_usages.get(owner, CONTAINER_USAGE_UNSET)
            self.ended_usages[owner] = add_usages((before, ContainerUsage(**grown)))
            self.ended[launch] = None
            memory = estimate_final_memory(usage, self.series.samples_of(launch))
            self.meter.observe(record, replace(memory, **grown), self.clock_ns())
            self._save_soon()

    async def run(self) -> None:
        """Sample periodically, starting immediately, and keep the progress file current."""
        if self._progress is None:
            await self._sample_periodically()
        else:
            await asyncio.gather(self._sample_periodically(), self._progress.run())

    async def _sample_periodically(self) -> None:
        while True:
            try:
                await self.sample()
                await self._measure_sandboxes()
            except Exception:
                log.exception("usage sampling failed")
            await asyncio.sleep(self.interval_s)

    async def sample(self) -> None:
        """Take one round of samples and report it to the master and the metrics hooks."""
        state = self.loop.state
        records = [record for record in state.tasks.values() if record.is_started]
        running = [record for record in records if not record.is_ended]
        last: dict[int, ContainerUsage] = {}
        owners: dict[int, Owner] = {}
        for number, record in enumerate(running, start=1):
            usage = self.containerizer.usage(str(record.launch))
            if usage is not None and record.launch not in self.ended:
                self._report_oom_kills(record.launch, usage)
                last[record.launch] = self.series.add(record.launch, usage)
                owners[record.launch] = (record.framework_id, record.role)
            if number % SAMPLES_PER_ITERATION == 0:
                await asyncio.sleep(0)
        self.series.keep_only(last)
        self._forget_ended(owners.values())
        frameworks = sum_usages(
            ((owners[launch], usage) for launch, usage in last.items()), self.ended_usages
        )
        self.hooks.tasks(len(state.live), len(state.unacknowledged))
        self.hooks.usage(frameworks)
        known = self.on_sweep(Sweep(last, self.series))
        totals = () if self.backlog.is_acknowledged else frameworks
        is_sent = self._send(replace(known, frameworks=totals), last)
        self._reported = dict(self.ended_usages) if is_sent else {}

    def _send(self, report: AgentUsage, usages: Mapping[int, ContainerUsage]) -> bool:
        """Close the interval, add its workloads to the report, and return whether it was sent."""
        tasks, now_ns = self.loop.state.tasks, self.clock_ns()
        for launch, usage in usages.items():
            if launch in tasks and launch not in self.ended:
                self.meter.observe(tasks[launch], usage, now_ns)
        interval = self.meter.close_interval(now_ns, tasks)
        growth = reduce(add_counts, (each.growth for each in interval.values()), ZEROS)
        self.hooks.usage_grew(ContainerUsage(**dict(zip(COUNTERS, growth, strict=True))))
        number, workloads = self.backlog.next_report(interval)
        is_sent = self.session.send_usage(replace(report, number=number, workloads=workloads))
        if is_sent:
            self.backlog.mark_sent()
        if workloads or number == 1:
            self._save_soon()
        return is_sent

    def _save_soon(self) -> None:
        if self._progress is not None:
            self._progress.changed.set()

    def _report_oom_kills(self, launch: int, usage: ContainerUsage) -> None:
        """Send a status update if the kernel has killed a process since the previous sample."""
        if usage.oom_kills > sum(each.oom_kills for each in self.series.samples_of(launch)[-1:]):
            text = describe_oom_kills(usage.oom_kills, usage.memory_peak_bytes)
            self.loop.submit(ChildOutOfMemory(launch, text), lambda reply: None)

    async def _measure_sandboxes(self) -> None:
        """Measure the next few sandboxes in round-robin order, because walking them is slow."""
        if not self._unmeasured:
            self._unmeasured = dict.fromkeys(self.series)
        running = asyncio.get_running_loop()
        for launch in tuple(self._unmeasured)[:SANDBOXES_PER_SWEEP]:
            del self._unmeasured[launch]
            record = self.loop.state.tasks.get(launch)
            if record is not None and launch in self.series:
                task_id = record.description.task_id
                path = self.paths.sandbox(record.framework_id, task_id, launch)
                usage = await running.run_in_executor(None, measure, str(path), ENTRIES_MAX)
                self.series.set_disk_bytes(launch, usage.size_bytes)

    def _forget_ended(self, running: Iterable[Owner]) -> None:
        """Drop the sums that were reported, have not changed since, and have no running container.

        Such a sum restarts at 0, so a consumer must first see a report without it.
        """
        kept = set(running)
        for owner, usage in self._reported.items():
            if owner not in kept and self.ended_usages[owner] == usage:
                del self.ended_usages[owner]
        for launch in [launch for launch in self.ended if launch not in self.loop.state.tasks]:
            del self.ended[launch]


def sum_usages(
    usages: Iterable[tuple[Owner, ContainerUsage]], ended: Mapping[Owner, ContainerUsage]
) -> tuple[FrameworkUsage, ...]:
    """Return one sum per framework and role, sorted, with the timestamp of its newest sample."""
    by_owner: dict[Owner, list[ContainerUsage]] = {owner: [] for owner in ended}
    for owner, usage in usages:
        by_owner.setdefault(owner, []).append(usage)
    return tuple(
        FrameworkUsage(
            *owner, add_usages((*samples, ended.get(owner, CONTAINER_USAGE_UNSET))), len(samples)
        )
        for owner, samples in sorted(by_owner.items())
    )


def add_usages(samples: Iterable[ContainerUsage]) -> ContainerUsage:
    """Return the sum of the samples, with the newest timestamp."""
    samples = tuple(samples)
    sums = {
        name: sum(getattr(sample, name) for sample in samples)
        for name in (entry.name for entry in fields(ContainerUsage))
    }
    sums["stamp_ns"] = max((sample.stamp_ns for sample in samples), default=0)
    return ContainerUsage(**sums)


def answer_usage(state: State, series: Series, request: ListUsage) -> Usages:
    """Return a page of the tasks' usage ordered by launch, or one task's usage and samples."""
    if request.task_id:
        launch = state.live.get(task_key(request.framework_id, request.task_id), 0)
        found = [_task_usage(state, series, launch, has_samples=True)] if launch in series else []
        return Usages(request.call, tuple(found))
    rest = sorted(launch for launch in series if launch > request.after and launch in state.tasks)
    page = tuple(_task_usage(state, series, launch) for launch in islice(rest, USAGES_MAX))
    return Usages(request.call, page, len(rest) > USAGES_MAX)


def _task_usage(
    state: State, series: Series, launch: int, *, has_samples: bool = False
) -> TaskUsage:
    record, samples = state.tasks[launch], series.samples_of(launch)
    rates = series.rates_of(launch)
    return TaskUsage(
        framework_id=record.framework_id,
        task_id=record.description.task_id,
        launch=launch,
        usage=samples[-1],
        cpus_milli=rates.cpus_milli,
        read_bytes_per_s=rates.read_bytes,
        written_bytes_per_s=rates.written_bytes,
        throttled_millionths=rates.throttled_millionths,
        received_bytes_per_s=rates.received_bytes,
        sent_bytes_per_s=rates.sent_bytes,
        samples=samples if has_samples else (),
    )
