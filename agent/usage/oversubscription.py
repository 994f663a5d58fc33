"""Reports slack, detects interference, and throttles or evicts revocable tasks."""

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
from agent.core.status_updates import TaskThrottled
from agent.metrics_hooks import AgentHooks
from agent.paths import Paths
from agent.usage.estimator import Estimator, FixedEstimator, UsageEstimator
from agent.usage.pressure import WAITING_MILLI_MAX, read_latency, waiting_milli
from agent.usage.qos_controller import (
    FULL_SHARE,
    Corrections,
    Interference,
    QosController,
    RevocableTask,
)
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
        return FixedEstimator(parse_resources(config.slack_fixed))
    return UsageEstimator(round(config.slack_margin * 1000)) if config.slack == "usage" else None


class Oversubscription:
    """Runs the estimator and the QoS controller after each round of usage samples."""

    def __init__(
        self,
        loop: CheckpointLoop,
        containerizer: Containerizer,
        paths: Paths,
        hooks: AgentHooks,
        estimator: Estimator | None,
    ) -> None:
        self._loop = loop
        self._containerizer = containerizer
        self._paths = paths
        self._hooks = hooks
        self._estimator = estimator
        self._controller = QosController()
        self._throttled: dict[int, None] = {}  # Launches whose throttling has been reported.
        self._resizing: dict[int, asyncio.Task[None]] = {}

    def update(self, sweep: Sweep) -> AgentUsage:
        """Apply the QoS controller's corrections, and return the slack report for the master."""
        tasks = self._loop.state.tasks
        records = [tasks[launch] for launch in sweep.usages if launch in tasks]
        guaranteed = [record for record in records if not record.description.is_revocable]
        self._throttled = {launch: None for launch in self._throttled if launch in sweep.usages}
        revocable = {
            record.launch: RevocableTask(
                record.launch,
                record.description.priority,
                sweep.usages[record.launch].memory_bytes,
                sweep.series.rates_of(record.launch).cpus_milli,
            )
            for record in records
            if record.description.is_revocable and not record.kill
        }
        interference = self._find_interference(guaranteed, sweep) if revocable else Interference()
        self._apply(self._controller.update(revocable, interference))
        slack = self._estimator.estimate(guaranteed, sweep.series) if self._estimator else None
        return AgentUsage() if slack is None else AgentUsage(knows_slack=True, slack=slack)

    def stop(self) -> None:
        """Cancel pending resizes. The current limits stay in place."""
        for resizing in self._resizing.values():
            resizing.cancel()

    def _find_interference(self, guaranteed: Sequence[TaskRecord], sweep: Sweep) -> Interference:
        memory = self._containerizer.memory()
        if memory.interference:
            return Interference(memory=memory.interference, is_critical=memory.is_critical)
        for record in guaranteed:
            if text := self._describe_interference(record, sweep):
                return Interference(cpu=f"task {record.key}: {text}")
        return Interference()

    def _describe_interference(self, record: TaskRecord, sweep: Sweep) -> str:
        """Describe how a task suffers from interference, or return "". Its own latency is first."""
        task_id = record.description.task_id
        sandbox = self._paths.sandbox(record.framework_id, task_id, record.launch)
        if latency := read_latency(Path(sandbox)):
            return latency
        allocated = record.description.resources.scalars.get("cpus", 0)
        has = sweep.series.rates_of(record.launch).cpus_milli
        waited = waiting_milli(sweep.series.samples_of(record.launch))
        if waited > WAITING_MILLI_MAX and has * 1000 < allocated * SERVED_MILLI:
            return f"waits for CPU {waited / 10:g}% of the time and gets only {has / 1000:g} cpus"
        return ""

    def _apply(self, corrections: Corrections) -> None:
        tasks = self._loop.state.tasks
        if corrections.ended:
            record = tasks[corrections.ended]
            log.warning("revocable task evicted", task=record.key, reason=corrections.text)
            kill = Kill(
                framework_id=record.framework_id,
                task_id=record.description.task_id,
                launch=record.launch,
                reason=TaskReason.REVOKED,
            )
            self._loop.submit(AcceptKill(kill, corrections.text))
            self._hooks.revocable_evicted()
        if corrections.shares:
            share = next(iter(corrections.shares.values()))
            log.info(
                "CPU share of revocable tasks changed", share_milli=share, reason=corrections.text
            )
            self._hooks.revocable_throttled(share)
        for launch, share in corrections.shares.items():
            self._throttle(tasks[launch], share, corrections.text)

    def _throttle(self, record: TaskRecord, share: int, text: str) -> None:
        """Limit a task to a share of its CPUs, and report when throttling starts or stops."""
        newest = record.newest
        was_throttled = newest.reason is TaskReason.THROTTLED and newest.message != RELEASED
        if share < FULL_SHARE and record.launch not in self._throttled:
            self._throttled[record.launch] = None
            self._report(record, f"throttled to at most {share / 10:g}% of its cpus: {text}")
        elif share == FULL_SHARE and (record.launch in self._throttled or was_throttled):
            self._throttled.pop(record.launch, None)
            self._report(record, RELEASED)
        resources = record.description.resources.scalars
        amounts = Amounts(
            cpus_milli=max(1, resources.get("cpus", 0) * share // FULL_SHARE),
            memory_bytes=resources.get("mem", 0),
            cpus_limit_milli=record.description.limits.scalars.get("cpus", 0) * share // FULL_SHARE,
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
        error_text = await self._containerizer.resize(str(launch), amounts)
        if error_text:
            log.warning("cannot throttle a revocable task", launch=launch, reason=error_text)

    def _forget(self, launch: int, resizing: "asyncio.Task[None]") -> None:
        if self._resizing.get(launch) is resizing:
            del self._resizing[launch]

    def _report(self, record: TaskRecord, text: str) -> None:
        self._loop.submit(TaskThrottled(record.launch, text))
