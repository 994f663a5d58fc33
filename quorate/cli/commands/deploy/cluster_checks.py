"""Check a running cluster: collect each daemon's own checks, and compare the daemons."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from observability.diagnosis.results import error, ok, summarize, warning
from observability.diagnosis.settings import UPGRADE_PAGE
from protocol.errors import QuorateError
from protocol.messages.operator import (
    AgentView,
    Diagnose,
    Diagnosis,
    DiagnosticCheck,
    IssueGrant,
    ListAgents,
    ListRules,
    MasterView,
    Rules,
)
from protocol.model.access import DENIED
from protocol.support.text import count_of
from protocol.support.version import program_version
from protocol.transport.agent_client import connect_with_grant
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import (
    MASTER_S_MAX,
    connect,
    identify,
    list_all,
    query_all_masters,
    send_over,
)
from quorate.cli.commands.deploy import host_checks
from quorate.cli.commands.deploy.report import Report
from quorate.cli.commands.deploy.scheduler_checks import check_schedulers
from quorate.cli.target import CommandError, RefusedError, Target
from rlog.server.readiness import LAG_ENTRIES_MAX

AGENTS_ASKED_MAX = 200  # Each one costs the leader a grant.
CONCURRENT_MAX = 20
CLOCK_SAMPLES = 3
SKEW_WARNING_S, SKEW_ERROR_S = 1.0, 30.0
THIS_HOST = "this host"
LOG_REMEDY = "start it, or read its log with `journalctl -u quorate-{}`"


class Offset(NamedTuple):
    """How far a clock is ahead of this host's, and the uncertainty of that measurement."""

    seconds: float = 0
    error_s: float = 0


class Answer(NamedTuple):
    """One daemon's checks, and its clock's offset if that could be measured."""

    checks: Sequence[DiagnosticCheck]
    offset: Offset | None = None


async def check_cluster(target: Target) -> list[Report]:
    """Return the checks of the cluster, its masters and its agents. Raises: MisuseError."""
    identify(target)
    try:
        masters = await query_all_masters(target)
    except QuorateError as problem:
        remedy = "check the credentials, or store new ones with `quorate login`"
        return [Report("cluster", [error("connection", str(problem), remedy)])]
    reachable = [view for view in masters if view.is_reachable]
    connect_to = partial(
        OperatorClient.connect_agent, identity=identify(target), deadline_s=MASTER_S_MAX
    )
    of_masters = await _ask_all(
        {view.address: partial(connect_to, view.address) for view in reachable}
    )
    checks = list(check_masters(masters))
    agents: list[AgentView] = []
    of_agents: dict[str, Answer] = {}
    leader = next((view.address for view in reachable if view.role == "leader"), "")
    if leader:
        try:
            agents, of_agents = await _ask_leader(target, checks)
        except (QuorateError, CommandError) as problem:
            remedy = "run `quorate doctor` again, as an administrator"
            checks.append(warning("agents", f"the agents were not checked: {problem}", remedy))
    if reachable:
        versions = {view.address: view.version for view in reachable}
        checks.append(check_versions(versions | {view.hostname: view.version for view in agents}))
    answers = of_masters | of_agents
    if offsets := {name: each.offset for name, each in answers.items() if each.offset}:
        checks.append(check_clocks({THIS_HOST: Offset(), **offsets}, leader))
    reports = [
        Report("cluster", checks),
        Report("masters", merge_answers(of_masters)),
        Report("agents", merge_answers(of_agents)),
    ]
    return [report for report in reports if report.checks]


async def _ask_leader(
    target: Target, checks: list[DiagnosticCheck]
) -> tuple[list[AgentView], dict[str, Answer]]:
    """Add the checks of the leader's state, and return the agents and their answers."""
    client = await connect(target)
    try:
        agents: list[AgentView] = await list_all(client, ListAgents())
    except RefusedError as refusal:
        await client.close()
        if refusal.reason == "NO_CLUSTER":  # A standalone log has no agents and no rules.
            return [], {}
        raise
    try:
        checks += check_agents(agents)
        if not target.is_insecure and await client.is_encrypted():
            checks.append(await _check_rules(client))
        checks += await check_schedulers(client, target)
        connected = [view for view in agents if view.state == "connected"]
        asked = connected[:: -(-len(connected) // AGENTS_ASKED_MAX) or 1]
        if len(asked) < len(connected):
            checks.append(ok("agents", f"a sample of {len(asked)} agents was checked in detail"))
        grant = partial(connect_with_grant, client, identify(target), deadline_s=MASTER_S_MAX)
        return agents, await _ask_all(
            {
                view.agent_id: partial(
                    grant, IssueGrant(action="view", agent_id=view.agent_id), view.address
                )
                for view in asked
            }
        )
    finally:
        await client.close()


async def _check_rules(client: OperatorClient) -> DiagnosticCheck:
    try:
        is_enforced = (await send_over(client, ListRules(), Rules)).is_enforced
    except RefusedError as refusal:
        remedy = "run `quorate doctor` as an administrator"
        return warning("access", f"the rules were not checked: {refusal}", remedy)
    if is_enforced:
        return ok("access", "the access rules are enforced")
    return warning(
        "access",
        "the rules are not enforced, so the principals of the credentials files have full access",
        f"grant rules, and then run `quorate acl enforce`; {UPGRADE_PAGE}",
    )


async def _ask_all(
    connectors: Mapping[str, Callable[[], Awaitable[OperatorClient]]],
) -> dict[str, Answer]:
    slots = asyncio.Semaphore(CONCURRENT_MAX)

    async def ask(open_client: Callable[[], Awaitable[OperatorClient]]) -> Answer:
        try:
            async with slots:
                client = await open_client()
                try:
                    return await _diagnose(client)
                finally:
                    await client.close()
        except (QuorateError, RefusedError) as problem:
            is_denied = DENIED in (getattr(problem, "reason", ""), getattr(problem, "code", ""))
            remedy = (
                "run `quorate doctor` as an administrator"
                if is_denied
                else "check that the daemon is up to date, and that this host can reach its port"
            )
            return Answer([warning("connection", f"it was not checked: {problem}", remedy)])

    return dict(zip(connectors, await asyncio.gather(*map(ask, connectors.values())), strict=True))


async def _diagnose(client: OperatorClient) -> Answer:
    if not await client.is_encrypted():  # An old release would close the connection at `Diagnose`.
        remedy = f"upgrade and restart it, or remove `disable_tls`; {UPGRADE_PAGE}"
        return Answer([warning("security", "the connection to it is not encrypted", remedy)])
    offsets = []
    for _ in range(CLOCK_SAMPLES):
        sent_ns = time.time_ns()
        diagnosis = await send_over(client, Diagnose(), Diagnosis)
        half_ns = abs(time.time_ns() - sent_ns) / 2
        offsets.append(Offset((diagnosis.clock_ns - sent_ns - half_ns) / 1e9, half_ns / 1e9))
    return Answer(diagnosis.checks, min(offsets, key=lambda each: each.error_s))


def merge_answers(answers: Mapping[str, Answer]) -> list[DiagnosticCheck]:
    """Return each distinct result once, with the names of its daemons unless all reported it."""
    daemons: dict[DiagnosticCheck, list[str]] = {}
    for name, answer in answers.items():
        for check in answer.checks:
            daemons.setdefault(check, []).append(name)
    merged = [
        check
        if len(names) == len(answers) > 1
        else replace(check, text=f"{summarize(names)}: {check.text}")
        for check, names in daemons.items()
    ]
    return sorted(merged, key=lambda check: check.name)


def check_masters(masters: Sequence[MasterView]) -> Iterator[DiagnosticCheck]:
    """Check the quorum, and each master's reachability, lag and disk."""
    voters = [view for view in masters if view.member == "voter"]
    active = sum(view.is_reachable and bool(view.role) for view in voters)
    spare = active - (len(voters) // 2 + 1)
    text = f"the log has {count_of(active, 'active voter')} of {len(voters)}"
    if not any(view.role == "leader" for view in masters):
        remedy = "start a majority of the masters, or all of them in a new or restored cluster"
        yield error("quorum", "there is no leader", remedy)
    elif spare < 1:
        yield warning("quorum", f"{text}, so one failure stops it", "run three or five masters")
    elif len(voters) % 2 == 0:
        yield warning("quorum", f"{text}; an even number adds no safety", "add or remove a master")
    else:
        yield ok("quorum", f"{text}, and tolerates {count_of(spare, 'failure')}")
    for view in masters:
        if not view.is_reachable:
            report = error if view.member == "voter" or not voters else warning
            yield report("masters", f"{view.address} does not respond", LOG_REMEDY.format("master"))
            continue
        if view.trouble:
            remedy = "check its disk space, and the network between the masters"
            yield error("masters", f"{view.address}: {view.trouble}", remedy)
        if view.lag > LAG_ENTRIES_MAX:
            remedy = "wait for it to catch up, and check its disk and its network"
            yield warning("masters", f"{view.address} lacks {view.lag} entries", remedy)
        if view.fsync_ns >= host_checks.FSYNC_ERROR_S * 1e9:
            text = f"the latest write of {view.address} took {view.fsync_ns / 1e6:.0f} ms"
            yield warning("fsync", text, "measure its disk with `quorate doctor` on its host")
        if view.free_bytes < host_checks.FREE_WARNING_BYTES:
            yield host_checks.check_free_space(f"the log of {view.address}", view.free_bytes)


def check_agents(agents: Sequence[AgentView]) -> Iterator[DiagnosticCheck]:
    """Check that the agents are connected and isolate their tasks."""
    expected = [view for view in agents if view.duty not in ("drained", "gone")]
    if absent := [view.hostname for view in expected if view.state != "connected"]:
        text = f"not connected: {summarize(absent)}"
        yield warning("agents", text, LOG_REMEDY.format("agent"))
    elif not expected:
        yield warning("agents", "no agent is registered", "start `quorate agent` with a join token")
    else:
        yield ok("agents", f"{count_of(len(expected), 'agent')} connected")
    for feature in ("cgroup", "namespaces", "seccomp"):
        lacking = [
            view.hostname
            for view in expected
            if view.state == "connected"
            and not any(each.startswith(feature) for each in view.isolation)
        ]
        if lacking:
            text = f"tasks have no {feature} isolation on {summarize(lacking)}"
            yield warning("isolation", text, "run `quorate doctor --only host` there, as root")


def check_versions(versions: Mapping[str, str]) -> DiagnosticCheck:
    """Check that the daemons and this command have one version."""
    names: dict[str, list[str]] = {program_version(): ["this command"]}
    for name, version in versions.items():
        names.setdefault(version or "an unknown version", []).append(name)
    if len(names) == 1:
        return ok("versions", f"every daemon and this command have version {next(iter(names))}")
    text = "; ".join(f"{version}: {summarize(each)}" for version, each in sorted(names.items()))
    return warning("versions", text, f"finish the upgrade; {UPGRADE_PAGE}")


def check_clocks(offsets: Mapping[str, Offset], leader: str) -> DiagnosticCheck:
    """Compare every clock with the leader's, or with this host's if there is no leader."""
    reference = leader if leader in offsets else THIS_HOST
    base = offsets[reference]
    skews_s = {
        name: offset.seconds - base.seconds
        for name, offset in offsets.items()
        if abs(offset.seconds - base.seconds) - offset.error_s - base.error_s > SKEW_WARNING_S
    }
    if not skews_s:
        return ok("clock skew", f"{len(offsets)} clocks agree within {SKEW_WARNING_S:g} s")
    listed = summarize(
        f"{name} is {abs(skew_s):.1f} s {'ahead' if skew_s > 0 else 'behind'}"
        for name, skew_s in skews_s.items()
    )
    report = error if max(map(abs, skews_s.values())) > SKEW_ERROR_S else warning
    remedy = "run chrony or systemd-timesyncd on every host"
    return report("clock skew", f"compared with {reference}, {listed}", remedy)
