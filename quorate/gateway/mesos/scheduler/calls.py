"""The calls of a subscribed scheduler, other than SUBSCRIBE. They raise HttpError or ValueError."""

import asyncio
from collections.abc import Awaitable, Callable

from master.core.settings import Settings
from master.core.tasks.executor_messages import MESSAGE_BYTES_MAX
from master.core.validation import OPERATIONS_MAX
from protocol.messages import framework as native
from quorate.gateway.mesos.router import not_implemented
from quorate.gateway.mesos.scheduler.client import read_suppressed
from quorate.gateway.mesos.scheduler.link import CLOSED
from quorate.gateway.mesos.scheduler.offers import read_refuse_ns
from quorate.gateway.mesos.scheduler.session import Session
from quorate.gateway.mesos.translation.ids import encode_id
from quorate.gateway.mesos.translation.statuses import read_uuid
from quorate.gateway.mesos.translation.values import Message, read_bytes, read_duration, read_id
from schedulers.sdk.http.errors import HttpError, unavailable

UNSUPPORTED_OPERATIONS = ("CREATE_DISK", "DESTROY_DISK")
OPTIONAL_ARGUMENTS = ("TEARDOWN", "REVIVE", "SUPPRESS")
GRACE_MAX_NS = Settings().grace_max_ns
TEARDOWN_LINGER_S = 0.2
BATCH_MAX = 1000  # Ids in one native reconciliation, which keeps it well within a frame.


async def accept(session: Session, arguments: Message) -> None:
    for operation in arguments.get("operations", ()):
        if (kind := operation.get("type")) in UNSUPPORTED_OPERATIONS:
            raise not_implemented(kind, "Quorate has no storage resource providers")
    session.accepts.start(arguments, session.offers)


async def decline(session: Session, arguments: Message) -> None:
    listed = (each["value"] for each in arguments.get("offer_ids", ()))
    known = [each for each in listed if session.offers.pop(each, None)]
    session.decline(known, read_refuse_ns(arguments))


async def accept_inverse_offers(session: Session, arguments: Message) -> None:
    _answer_inverse_offers(session, arguments, is_accepted=True)


async def decline_inverse_offers(session: Session, arguments: Message) -> None:
    _answer_inverse_offers(session, arguments, is_accepted=False)


async def revive(session: Session, arguments: Message) -> None:
    if roles := _read_roles(session, arguments):
        # The decline filters of earlier accepts must be in place before they can be cleared.
        await _settle_accepts(session)
        session.client.suppressed.difference_update(roles)
        session.link.call(native.Revive(0, roles))


async def suppress(session: Session, arguments: Message) -> None:
    if roles := _read_roles(session, arguments):
        session.client.suppressed.update(roles)
        session.link.call(native.Suppress(0, roles))


async def kill(session: Session, arguments: Message) -> None:
    task_id, policy = read_id(arguments, "task_id"), arguments.get("kill_policy", {})
    grace_ns = min(read_duration(policy, "grace_period"), GRACE_MAX_NS)
    grace_ns = max(grace_ns, 1) if "grace_period" in policy else 0  # 0 selects the task's own.
    await session.accepts.wait_for((task_id,))
    order = native.KillTask(session.table.native_id_of(task_id), grace_ns)
    session.link.call(native.KillTasksCall(0, (order,)))


async def shutdown(session: Session, arguments: Message) -> None:
    await _settle_accepts(session)
    agent_id, executor_id = read_id(arguments, "agent_id"), read_id(arguments, "executor_id")
    if executor := session.table.find_executor(agent_id, executor_id):
        session.table.retire_executor(executor)
    native_ids = [executor.native_id] if executor else session.table.tasks_of(agent_id, executor_id)
    if native_ids:
        session.link.call(native.KillTasksCall(0, tuple(map(native.KillTask, native_ids))))


async def acknowledge(session: Session, arguments: Message) -> None:
    session.updates.acknowledge(*read_uuid(read_bytes(arguments, "uuid")))


async def acknowledge_operation_status(session: Session, arguments: Message) -> None:
    operation_id = encode_id(read_id(arguments, "operation_id"))
    session.link.notify(native.AcknowledgeOperations((operation_id,)))


async def reconcile(session: Session, arguments: Message) -> None:
    task_ids = [read_id(each, "task_id") for each in arguments.get("tasks", ())]
    await (session.accepts.wait_for(task_ids) if task_ids else _settle_accepts(session))
    for batch in _batches(list(map(session.table.native_id_of, task_ids))):
        session.link.call(native.Reconcile(0, batch))


async def reconcile_operations(session: Session, arguments: Message) -> None:
    await _settle_accepts(session)
    listed = [encode_id(read_id(each, "operation_id")) for each in arguments.get("operations", ())]
    for batch in _batches(listed):
        session.link.call(native.ReconcileOperations(0, batch))


async def message(session: Session, arguments: Message) -> None:
    content = read_bytes(arguments, "data")
    if len(content) > MESSAGE_BYTES_MAX:
        text = f"the message has {len(content)} bytes; the limit is {MESSAGE_BYTES_MAX}"
        raise HttpError(413, text)
    agent_id, executor_id = read_id(arguments, "agent_id"), read_id(arguments, "executor_id")
    if executor := session.table.find_executor(agent_id, executor_id):
        session.link.notify(native.Note(executor.native_id, content))


async def request(session: Session, arguments: Message) -> None:
    """Ignore the call, as Mesos' allocator does."""


async def update_framework(session: Session, arguments: Message) -> None:
    info = arguments["framework_info"]
    if read_id(info, "id") != session.client.framework_id:
        raise ValueError("`framework_info.id` must equal `framework_id`")
    for name, default in (("user", ""), ("principal", ""), ("checkpoint", False)):
        if info.get(name, default) != session.client.info.get(name, default):
            raise ValueError(f"`framework_info.{name}` cannot be changed")
    read_suppressed(arguments)
    subscription = session.subscription_for(arguments)
    _check(await asyncio.shield(session.link.call(subscription)))
    session.link.subscription = subscription
    session.client.update(arguments)
    session.apply_suppression()


async def teardown(session: Session, arguments: Message) -> None:
    await _settle_accepts(session)
    _check(await asyncio.shield(session.link.call(native.Teardown())))
    session.link.is_subscribed = False
    # The stream ends after the response, because clients take an earlier end for a lost connection.
    asyncio.get_running_loop().call_later(TEARDOWN_LINGER_S, session.end)


CALLS: dict[str, Callable[[Session, Message], Awaitable[None]]] = {
    each.__name__.upper(): each
    for each in (
        *(accept, decline, accept_inverse_offers, decline_inverse_offers, revive, suppress),
        *(kill, shutdown, acknowledge, acknowledge_operation_status, reconcile),
        *(reconcile_operations, message, request, update_framework, teardown),
    )
}
SUPPORTED_CALLS = frozenset(("SUBSCRIBE", *CALLS))


async def _settle_accepts(session: Session) -> None:
    if session.accepts.running:
        await asyncio.wait(session.accepts.running)


def _answer_inverse_offers(session: Session, arguments: Message, *, is_accepted: bool) -> None:
    listed = [each["value"] for each in arguments.get("inverse_offer_ids", ())]
    known = [each for each in listed if each in session.inverse_offers]
    session.inverse_offers.difference_update(known)
    for start in range(0, len(known), OPERATIONS_MAX):
        batch = tuple(known[start : start + OPERATIONS_MAX])
        session.link.call(native.AnswerInverse(0, batch, is_accepted, read_refuse_ns(arguments)))


def _read_roles(session: Session, arguments: Message) -> tuple[str, ...]:
    """Return the listed roles, or all roles if none is listed. Mesos ignores a call with others."""
    roles = tuple(arguments.get("roles", session.client.roles))
    return roles if set(roles) <= set(session.client.roles) else ()


def _batches(names: list[str]) -> list[tuple[str, ...]]:
    """Return at least one batch, because an empty one asks for everything."""
    return [tuple(names[at : at + BATCH_MAX]) for at in range(0, max(len(names), 1), BATCH_MAX)]


def _check(answer: native.CallDone) -> None:
    if answer.refused == CLOSED:
        raise unavailable(answer.text)
    if answer.refused:
        raise HttpError(403 if answer.refused == "PERMISSION_DENIED" else 400, answer.text)
