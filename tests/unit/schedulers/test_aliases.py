"""The current and the old names of the SDK's callbacks and methods both work."""

import asyncio

import pytest

from protocol.messages.executor import ExecutorNote
from protocol.messages.framework import (
    AnswerInverse,
    ClusterView,
    InverseOffer,
    InverseOffers,
    InverseRescinded,
    Note,
    OperationUpdates,
    Recall,
    Recalls,
    Transacted,
)
from protocol.messages.values import OperationState, OperationStatus
from schedulers import Driver, Framework, Scheduler, executor, framework
from tests.unit.schedulers.driver_harness import play
from tests.unit.schedulers.fake_master import FakeMaster

INVERSE = InverseOffer("i1", "a1")
RECALL = Recall("a1", "default", ("t1",))
STATUS = OperationStatus(operation_id="op1", state=OperationState.FINISHED)
VIEW = ClusterView("default")
RESULT = Transacted(99, True)

# The current name, the old name, a message from the master, and the callback's arguments.
CALLBACKS = [
    ("inverse_offers", "asked_to_leave", InverseOffers((INVERSE,)), ((INVERSE,),)),
    ("inverse_offers_rescinded", "may_stay", InverseRescinded(("i1",)), (("i1",),)),
    ("preemption_notice", "asked_back", Recalls((RECALL,)), ((RECALL,),)),
    ("operation_updated", "operated", OperationUpdates((STATUS,)), (STATUS,)),
    ("cluster_view", "viewed", VIEW, (VIEW,)),
    ("transaction_result", "transacted", RESULT, (RESULT,)),
    ("framework_message", "noted", Note("e1", b"hello"), ("e1", b"hello")),
]


@pytest.mark.parametrize(
    ("name", "message", "arguments"),
    [(name, message, arguments) for *names, message, arguments in CALLBACKS for name in names],
)
def test_driver_calls_whichever_name_the_scheduler_overrides(name, message, arguments):
    calls = []

    def record(self, driver, *received):
        calls.append(received)
        driver.stop(failover=True)

    async def main():
        master = FakeMaster()
        await master.start()
        methods = {name: record, "subscribed": lambda *_: master.say(message)}
        scheduler = type("Recording", (Scheduler,), methods)()
        try:
            driver = Driver(Framework("test", masters=master.address), scheduler)
            await asyncio.wait_for(driver.run(), 30)
        finally:
            await master.stop()

    asyncio.run(main())
    assert calls == [arguments]


@pytest.mark.parametrize("name", ["send_message", "tell"])
def test_driver_sends_a_message_under_either_name(name):
    async def act(stage):
        getattr(stage.driver, name)("e1", b"hello")
        assert await stage.master.hear(Note) == Note("e1", b"hello")

    play(act)


@pytest.mark.parametrize("name", ["answer_inverse_offers", "answer"])
def test_driver_answers_inverse_offers_under_either_name(name):
    async def act(stage):
        number = getattr(stage.driver, name)(["i1"], is_leaving=False, refuse_s=2)
        expected = AnswerInverse(number, ("i1",), False, 2_000_000_000)
        assert await stage.master.hear(AnswerInverse) == expected

    play(act)


ENVIRONMENT = {"QUORATE_EXECUTOR_TOKEN": "token", "QUORATE_SANDBOX": "/sandbox"}


@pytest.mark.parametrize("name", ["framework_message", "noted"])
def test_executor_receives_a_message_under_either_name(name):
    received = []
    methods = {name: lambda self, content: received.append(content)}
    instance = type("Recording", (executor.Executor,), methods)()
    executor.AgentConnection(instance, ENVIRONMENT)._handle(ExecutorNote(b"hello"))
    assert received == [b"hello"]


@pytest.mark.parametrize("name", ["send_message", "tell"])
def test_executor_sends_a_message_under_either_name(name, monkeypatch):
    sent = []
    connection = executor.AgentConnection(executor.Executor(), ENVIRONMENT)
    monkeypatch.setattr(connection._session, "send", sent.append)
    getattr(connection, name)(b"hello")
    assert sent == [ExecutorNote(b"hello")]


def test_old_import_paths_name_the_same_classes():
    assert (framework.Framework, framework.Scheduler) == (Framework, Scheduler)
    assert executor.Link is executor.AgentConnection
