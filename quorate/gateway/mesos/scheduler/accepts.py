"""Apply ACCEPT calls, in which Mesos fails each task and each operation separately.

A native accept is all or nothing, and a refused one leaves its offers open. After a refusal, dry
runs find the steps that the masters accept, and the others are reported to the framework.
"""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from functools import partial

import structlog

from protocol.messages.framework import (
    Accept,
    CallDone,
    Decline,
    KillTask,
    LaunchTask,
    Offer,
    Reserve,
    Unreserve,
)
from protocol.messages.operator import Permission
from protocol.model.access import os_user_of
from quorate.gateway.errors import to_http_error
from quorate.gateway.mesos.scheduler.backend import Backend
from quorate.gateway.mesos.scheduler.client import Client
from quorate.gateway.mesos.scheduler.launch_plan import (
    AcceptFull,
    LaunchPlan,
    Step,
    native_operations,
    split_steps,
)
from quorate.gateway.mesos.scheduler.link import Link
from quorate.gateway.mesos.scheduler.offers import NO_FILTER_NS, read_refuse_ns
from quorate.gateway.mesos.scheduler.task_table import TaskTable
from quorate.gateway.mesos.scheduler.updates import Updates
from quorate.gateway.mesos.translation.values import Message, read_id, write_id

# The masters always refuse this operation, and reach it only if all earlier ones are valid.
END_OF_DRY_RUN = KillTask("end of the dry run", grace_ns=-1)
DROPPED = ("TASK_DROPPED", "REASON_INVALID_OFFERS")
INVALID = ("TASK_ERROR", "REASON_TASK_INVALID")
UNAUTHORIZED = ("TASK_ERROR", "REASON_TASK_UNAUTHORIZED")
# The state and the reason of a task, by the native refusal. The default is INVALID.
OUTCOMES = {
    "UNKNOWN_OFFER": DROPPED,
    "OFFER_TAKEN": DROPPED,
    "UNKNOWN_EXECUTOR": ("TASK_DROPPED", "REASON_EXECUTOR_TERMINATED"),
    "PERMISSION_DENIED": UNAUTHORIZED,
    "NOT_PERMITTED": UNAUTHORIZED,
}

log = structlog.get_logger()


class Accepts:
    """Runs the accepts of different agents concurrently, and those of one agent in order."""

    def __init__(
        self,
        client: Client,
        link: Link,
        table: TaskTable,
        updates: Updates,
        backend: Backend,
    ) -> None:
        self._client, self._link, self._table = client, link, table
        self._updates, self._backend = updates, backend
        self.running: set[asyncio.Task[None]] = set()
        self._releasing: set[asyncio.Task[None]] = set()  # They may outlast the session.
        self._by_agent: dict[str, asyncio.Task[None]] = {}  # The latest accept.
        self._by_task: dict[str, asyncio.Task[None]] = {}  # By Mesos task id.

    def start(self, arguments: Message, open_offers: dict[str, Offer]) -> None:
        """Remove the call's offers from `open_offers`, and apply it in the background."""
        steps = list(split_steps(arguments.get("operations", ())))
        offer_ids = [each["value"] for each in arguments.get("offer_ids", ())]
        unknown = [each for each in offer_ids if each not in open_offers]
        offers = [open_offers.pop(each) for each in offer_ids if each in open_offers]
        if not offers or len(offers) < len(offer_ids):
            text = f"offer {unknown[0][:140]!r} is no longer valid" if unknown else ""
            self._give_up(offers, steps, DROPPED, text or "the call must list each offer once")
            return
        agent_id = offers[0].agent_id
        applying = asyncio.ensure_future(
            self._apply(offers, steps, read_refuse_ns(arguments), self._by_agent.get(agent_id))
        )
        names = [read_id(task, "task_id") for step in steps for task in step.tasks]
        self.running.add(applying)
        self._by_agent[agent_id] = applying
        self._by_task.update(dict.fromkeys(names, applying))
        applying.add_done_callback(partial(self._forget, agent_id, names))

    async def wait_for(self, task_ids: Iterable[str]) -> None:
        """Wait for the accepts of these tasks, so that a later call cannot overtake them."""
        if waiting := {self._by_task[each] for each in task_ids if each in self._by_task}:
            await asyncio.wait(waiting)

    def _forget(self, agent_id: str, names: list[str], applying: "asyncio.Task[None]") -> None:
        self.running.discard(applying)
        for table, keys in ((self._by_agent, [agent_id]), (self._by_task, names)):
            for key in keys:
                if table.get(key) is applying:
                    del table[key]
        if not applying.cancelled() and (error := applying.exception()):
            log.error("an ACCEPT call failed", exc_info=error)

    async def _apply(
        self,
        offers: list[Offer],
        steps: list[Step],
        refuse_ns: int,
        earlier: "asyncio.Task[None] | None",
    ) -> None:
        if earlier is not None:
            await asyncio.wait([earlier])
        offer_ids = tuple(each.offer_id for each in offers)
        planned = kept = self._plan(offers, steps)
        answer = await self._link.call(Accept(0, offer_ids, native_operations(kept), refuse_ns))
        if answer.refused and not await self._dry_run(offer_ids, []):
            kept, permitted = [], self._select_permitted(planned, offers[0])
            await self._select_valid(offer_ids, kept, permitted, offers[0].agent_id)
            answer = await self._link.call(Accept(0, offer_ids, native_operations(kept), refuse_ns))
        if answer.refused:
            self._give_up(offers, kept, OUTCOMES.get(answer.refused, DROPPED), answer.text)
            kept = []
        started = {step.executor.description.task_id for step in kept if step.executor}
        for name in {step.executor.description.task_id for step in planned if step.executor}:
            if name not in started and (entry := self._table.get(name)):
                self._table.remove(entry)
        for step in kept:
            if step.releases:
                releasing = asyncio.ensure_future(self._release(step, offers[0].agent_id))
                self._releasing.add(releasing)
                releasing.add_done_callback(self._releasing.discard)

    async def _release(self, step: Step, agent_id: str) -> None:
        """Complete an UNRESERVE that includes the space of volumes that its call has destroyed."""
        try:
            await self._backend.release_space(agent_id, step.releases)
        except Exception as error:
            self._report_operation(step, "OPERATION_FAILED", str(to_http_error(error)), agent_id)
        else:
            self._report_operation(step, "OPERATION_FINISHED", "", agent_id)

    def _plan(self, offers: list[Offer], steps: list[Step]) -> list[Step]:
        plan, planned = LaunchPlan(self._client, self._table, offers, self._backend.state()), []
        for step in steps:
            try:
                plan.add(step)
                planned.append(step)
            except ValueError as error:
                outcome = DROPPED if isinstance(error, AcceptFull) else INVALID
                self._fail(step, outcome, str(error), offers[0].agent_id)
        return planned

    def _select_permitted(self, steps: list[Step], offer: Offer) -> list[Step]:
        """Fail the steps that the access rules forbid, which a dry run does not check."""
        rights, permitted = self._backend.rights(), []
        for step in steps:
            needed = _list_permissions(step, offer.role, self._link.subscription.user)
            if refusal := rights.require_all(needed):
                self._fail(step, UNAUTHORIZED, refusal.text, offer.agent_id)
            else:
                permitted.append(step)
        return permitted

    async def _select_valid(
        self, offer_ids: tuple[str, ...], kept: list[Step], candidates: list[Step], agent_id: str
    ) -> None:
        """Append the valid candidates to `kept` by bisection, and fail the others."""
        refusal = await self._dry_run(offer_ids, kept + candidates)
        if refusal is None:
            kept += candidates
        elif len(candidates) > 1:
            middle = len(candidates) // 2
            await self._select_valid(offer_ids, kept, candidates[:middle], agent_id)
            await self._select_valid(offer_ids, kept, candidates[middle:], agent_id)
        elif candidates:
            (step,) = candidates
            if refusal.refused == "UNKNOWN_EXECUTOR" and (
                executor := self._table.get(step.entries[0].executor)
            ):
                self._table.retire_executor(executor)
            self._fail(step, OUTCOMES.get(refusal.refused, INVALID), refusal.text, agent_id)

    async def _dry_run(self, offer_ids: tuple[str, ...], steps: list[Step]) -> CallDone | None:
        """Return the refusal that an accept with these steps would get, if any."""
        operations = (*native_operations(steps), END_OF_DRY_RUN)
        answer = await self._link.call(Accept(0, offer_ids, operations))
        is_valid = answer.refused == "BAD_DURATION" and END_OF_DRY_RUN.task_id in answer.text
        return None if is_valid else answer

    def _give_up(
        self, offers: list[Offer], steps: Sequence[Step], outcome: tuple[str, str], text: str
    ) -> None:
        if offers:
            self._link.call(Decline(0, tuple(each.offer_id for each in offers), NO_FILTER_NS))
        for step in steps:
            self._fail(step, outcome, text, offers[0].agent_id if offers else "")

    def _fail(self, step: Step, outcome: tuple[str, str], text: str, agent_id: str) -> None:
        state, reason = outcome
        for entry in step.entries:
            self._table.remove(entry)
        if step.operation["type"] == "LAUNCH_GROUP":
            reason = reason.replace("REASON_TASK_", "REASON_TASK_GROUP_")
        for task in step.tasks:
            name, agent = read_id(task, "task_id"), read_id(task, "agent_id")
            self._updates.report(name, agent, state, reason, text)
        if not step.tasks:
            self._report_operation(step, "OPERATION_ERROR", text, agent_id)

    def _report_operation(self, step: Step, state: str, text: str, agent_id: str) -> None:
        if "id" in step.operation:
            status = {"operation_id": step.operation["id"], "state": state}
            status |= {"message": text} if text else {}
            status |= {"agent_id": write_id(agent_id)} if agent_id else {}
            self._client.send("UPDATE_OPERATION_STATUS", {"status": status})
        elif state != "OPERATION_FINISHED":  # Mesos has no event for this case.
            kind, framework = step.operation["type"], self._table.framework_id
            log.warning("dropped an operation", framework=framework, operation=kind, reason=text)


def _list_permissions(step: Step, role: str, default_user: str) -> Iterator[Permission]:
    for operation in native_operations([step]):
        match operation:
            case LaunchTask(description=task):
                user = task.user or default_user
                yield Permission("run", role, user and os_user_of(task.container, user))
            case Reserve():
                yield Permission("reserve", operation.role)
            case _:
                yield Permission("reserve" if isinstance(operation, Unreserve) else "volume", role)
