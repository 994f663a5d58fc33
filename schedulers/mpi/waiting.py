"""Explains why an MPI job is waiting, and detects a job that can never fit."""

import asyncio
from collections.abc import Callable

from protocol.constraints import format_constraint
from schedulers.driver import Driver
from schedulers.identity import Framework
from schedulers.mpi.job import MpiJob
from schedulers.task_io.queries import find_findings, identify_reader

POLL_S = 1.0
QUIET_S = 3.0  # A healthy cluster with room starts a job within this time.
REPEAT_S = 60.0  # The interval between repetitions of a message.


async def watch_wait(
    job: MpiJob,
    framework: Framework,
    driver: Driver,
    is_launched: Callable[[], bool],
    timeout_s: float,
    warn: Callable[[str], None],
) -> str:
    """Explain delays until the job is launched. Return the reason to give up, if there is one.

    With a timeout, a job that is larger than the cluster waits for more agents.
    """
    loop, identity = asyncio.get_running_loop(), identify_reader(framework)
    started_s, reported, reported_s = loop.time(), "", 0.0
    while True:
        await asyncio.sleep(POLL_S)
        findings = {}
        if driver.is_subscribed and not is_launched():
            findings = await find_findings(framework.addresses, identity, driver.framework_id)
        if is_launched():
            return ""
        too_large = findings.get("GANG_TOO_LARGE")
        if too_large and not timeout_s:
            return f"the job can never fit: {too_large}; {_remedy(job)}"
        reason = too_large or findings.get("QUOTA_BLOCKS") or findings.get("GANG_WAITING", "")
        reason = reason if driver.is_subscribed else _explain_masters(framework, driver)
        waited_s = loop.time() - started_s
        if 0 < timeout_s <= waited_s:
            return f"gave up after {timeout_s:g} s: {reason or 'the job was not launched'}"
        is_due = reason != reported or waited_s - reported_s >= REPEAT_S
        if reason and waited_s >= QUIET_S and is_due:
            reported, reported_s = reason, waited_s
            warn(f"waiting {waited_s:.0f} s: {reason}")


def _remedy(job: MpiJob) -> str:
    remedy = "lower -n, --per-agent, --cpus or --mem"
    if rules := ", ".join(map(format_constraint, job.rank.constraints)):
        remedy = f"it may use only agents with {rules}; change --hosts or --constraint, or {remedy}"
    return f"{remedy}; `quorate agent list` shows the agents"


def _explain_masters(framework: Framework, driver: Driver) -> str:
    if len(driver.unreachable_masters) < len(framework.addresses):
        return "no leader is elected yet; is a quorum of masters running?"
    return f"no master responds at {framework.masters}; start `quorate master` or pass --masters"
