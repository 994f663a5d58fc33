"""An interrupted run starts again, and a run with an unknown result only on request."""

import asyncio

import pytest

from protocol.messages.operator import RemoveBooking, SetBooking
from protocol.messages.values import Booking, TaskReason, TaskState
from tests.unit.schedulers.batch.test_interruptions import INTERRUPTIONS
from tests.unit.schedulers.cron.harness import Cron
from tests.unit.schedulers.sdk.harness import scenario

JOB = {"name": "a", "schedule": "R1//PT1H", "command": "work", "epsilon": "PT5S", "retries": 0}


@scenario(agents=1)
async def test_interruptions_use_up_no_retry(cluster):
    cron = await Cron.start(cluster)
    await cron.apply(JOB)
    for reason in INTERRUPTIONS:
        (task,) = await cluster.until(lambda: cluster.tasks)
        is_reboot = reason == TaskReason.AGENT_RESTARTED
        task.end(TaskState.FAILED if is_reboot else TaskState.KILLED, reason, exit_code=0)
    (task,) = await cluster.until(lambda: cluster.tasks)
    task.exit(0)
    await cron.reaches("a", "succeeded")
    [run] = await cron.get("/runs/a")
    assert (run["retries"], run["interruptions"]) == (0, len(INTERRUPTIONS))


@scenario(agents=1)
async def test_run_outlasts_a_booking_that_is_longer_than_its_window(cluster):
    cron = await Cron.start(cluster)
    await cron.apply(JOB | {"schedule": "R2//PT10S", "missedRuns": "last"})
    await cron.reaches("a", "running")
    booking = Booking("night", "shop", share_millionths=1_000_000, is_killing=True)
    await cluster.ask(SetBooking(booking=booking))
    await asyncio.sleep(15)
    assert cron.states("a") == ["pending", "missed"]
    await cluster.ask(RemoveBooking(booking_id="night"))
    await cron.reaches("a", "running", "missed")


@pytest.mark.parametrize(("retries_lost", "state"), [(False, "lost"), (True, "retrying")])
@scenario(agents=1)
async def test_run_whose_exit_status_was_lost_is_repeated_only_on_request(
    cluster, retries_lost, state
):
    cron = await Cron.start(cluster)
    await cron.apply(JOB | {"retries": 2, "retryLost": retries_lost})
    (task,) = await cluster.until(lambda: cluster.tasks)
    task.end(TaskState.FAILED, TaskReason.SUPERVISOR_LOST)
    await cron.reaches("a", state)
