"""Oversubscription: reports slack, detects interference, and throttles or evicts revocable tasks."""

import asyncio
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import structlog

from agent.checkpoint import CheckpointLoop
from agent.config import AgentConfig
from agent.containerizer.interface import Amounts, Containerizer
from agent.core.kills import AcceptKill
from agent.core.state import TaskRecord
from agent.core.status_updates import TaskSqueezed
from agent.metrics_hooks import AgentProbe
from agent.paths import Paths
from agent.usage.estimator import ByUsage, Estimator, Fixed
from agent.usage.pressure import WAITING_MILLI_MAX, read_latency, waiting_milli
from agent.usage.qos_controller import WHOLE, Borrower, Governor, Orders, Trouble
from agent.usage.statistics import Sweep
from protocol.messages.agent import AgentUsage, Kill
from protocol.messages.values import TaskReason
from protocol.resources import parse_resources

log = structlog.get_logger()

SERVED_MILLI = 900  # A task that gets 90% of its CPU allocation does not count as starved.
# Checkpointed status messages are compared with this text after a restart.
RELEASED = "it has all of its cpus again"


def choose_estimator(config: AgentConfig) -> Estimator | None:
    """Return the configured estimator, or None if oversubscription is disabled."""
    if config.slack == "fixed":
        return Fixed(parse_resources(config.slack_fixed))
    return ByUsage(round(config.slack_margin * 1000)) if config.slack == "usage" else None


class Lending:
    """Runs the estimator and the QoS controller after each round of usage samples."""

    def __init__(
        self,
        loop: CheckpointLoop,
        containerizer: Containerizer,
        paths: Paths,
        probe: AgentProbe,
        estimator: Estimator | None,
    ) -> None:
        self._loop = loop
        self._containerizer = containerizer
        self._paths = paths
        self._probe = probe
        self._estimator = estimator
        self._governor = Governor()
        self._held: dict[int, None] = {}  # Launches whose throttling has been reported.
        self._resizing: dict[int, asyncio.Task[None]] = {}

    def look(self, sweep: Sweep) -> AgentUsage:
        """Apply the QoS controller's corrections, and return the slack report for the master."""
        tasks = self._loop.state.tasks
        records = [tasks[launch] for launch in sweep.usages if launch in tasks]
        owners = [record for record in records if not record.description.is_revocable]
        self._held = {launch: None for launch in self._held if launch in sweep.usages}
        borrowers = {
            record.launch: Borrower(
                record.launch,
                record.description.priority,
                sweep.usages[record.launch].memory_bytes,
                sweep.series.rates_of(record.launch).cpus_milli,
            )
            for record in records
            if record.description.is_revocable and not record.kill
        }
        trouble = self._find_trouble(owners, sweep) if borrowers else Trouble()
        self._obey(self._governor.look(borrowers, trouble))
        slack = self._estimator.estimate(owners, sweep.series) if self._estimator else None
        return AgentUsage() if slack is None else AgentUsage(knows_slack=True, slack=slack)

    def stop(self) -> None:
        """Cancel pending resizes. The current limits stay in place."""
        for resizing in self._resizing.values():
            resizing.cancel()

    def _find_trouble(self, owners: Sequence[TaskRecord], sweep: Sweep) -> Trouble:
        memory = self._containerizer.memory()
        if memory.trouble:
            return Trouble(memory=memory.trouble, is_critical=memory.is_critical)
        for record in owners:
            if text := self._suffering(record, sweep):
                return Trouble(cpu=f"task {record.key}: {text}")
        return Trouble()

    def _suffering(self, record: TaskRecord, sweep: Sweep) -> str:
        """Describe how a task suffers from interference, or return "". Its own latency is first."""
        task_id = record.description.task_id
        sandbox = self._paths.sandbox(record.framework_id, task_id, record.launch)
        if told := read_latency(Path(sandbox)):
            return told
        held = record.description.resources.scalars.get("cpus", 0)
        has = sweep.series.rates_of(record.launch).cpus_milli
        waited = waiting_milli(sweep.series.samples_of(record.launch))
        if waited > WAITING_MILLI_MAX and has * 1000 < held * SERVED_MILLI:
            return f"waits for CPU {waited / 10:g}% of the time and gets only {has / 1000:g} cpus"
        return ""

    def _obey(self, orders: Orders) -> None:
        tasks = self._loop.state.tasks
        if orders.ended:
            record = tasks[orders.ended]
            log.warning("revocable task evicted", task=record.key, reason=orders.text)
            kill = Kill(
                framework_id=record.framework_id,
                task_id=record.description.task_id,
                launch=record.launch,
                reason=TaskReason.REVOKED,
            )
            self._loop.submit(AcceptKill(kill, orders.text))
            self._probe.borrower_ended()
        if orders.shares:
            share = next(iter(orders.shares.values()))
            log.info("CPU share of revocable tasks changed", share_milli=share, reason=orders.text)
            self._probe.borrowers_held(share)
        for launch, share in orders.shares.items():
            self._hold(tasks[launch], share, orders.text)

    def _hold(self, record: TaskRecord, share: int, text: str) -> None:
        """Limit a task to a share of its CPUs, and report when throttling starts or stops."""
        newest = record.newest
        was_held = newest.reason is TaskReason.THROTTLED and newest.message != RELEASED
        if share < WHOLE and record.launch not in self._held:
            self._held[record.launch] = None
            self._tell(record, f"throttled to at most {share / 10:g}% of its cpus: {text}")
        elif share == WHOLE and (record.launch in self._held or was_held):
            self._held.pop(record.launch, None)
            self._tell(record, RELEASED)
        resources = record.description.resources.scalars
        amounts = Amounts(
            cpus_milli=max(1, resources.get("cpus", 0) * share // WHOLE),
            memory_bytes=resources.get("mem", 0),
            cpus_limit_milli=record.description.limits.scalars.get("cpus", 0) * share // WHOLE,
            memory_limit_bytes=record.description.limits.scalars.get("mem", 0),
            is_revocable=True,
        )
        before = self._resizing.get(record.launch)
        resizing = asyncio.get_running_loop().create_task(
            self._resize(record.launch, amounts, before)
        )
        self._resizing[record.launch] = resizing
        resizing.add_done_callback(partial(self._forget, record.launch))

    async def _resize(
        self, launch: int, amounts: Amounts, before: "asyncio.Task[None] | None"
    ) -> None:
        if before is not None:
            await asyncio.wait({before})
        fault = await self._containerizer.resize(str(launch), amounts)
        if fault:
            log.warning("cannot throttle a revocable task", launch=launch, reason=fault)

    def _forget(self, launch: int, resizing: "asyncio.Task[None]") -> None:
        if self._resizing.get(launch) is resizing:
            del self._resizing[launch]

    def _tell(self, record: TaskRecord, text: str) -> None:
        self._loop.submit(TaskSqueezed(record.launch, text))
