"""The cluster's own acts neither cancel a batch job nor use up its retries or losses."""

import asyncio

from protocol.messages.operator import RemoveBooking, SetBooking
from protocol.messages.values import Booking, TaskReason, TaskState
from schedulers.batch import outcomes
from schedulers.ends import END_BY_REASON, TaskEnd
from tests.unit.schedulers.batch.harness import scenario

INTERRUPTIONS = [reason for reason, end in END_BY_REASON.items() if end == TaskEnd.INTERRUPTED]


def test_interruptions_use_up_neither_retries_nor_losses(monkeypatch):
    monkeypatch.setattr(outcomes, "LOSSES_MAX", 1)

    @scenario()
    async def play(cluster, batch):
        job_id = await batch.submit(retries=0)
        for reason in INTERRUPTIONS:
            (task,) = await cluster.until(lambda: cluster.tasks)
            is_reboot = reason == TaskReason.AGENT_RESTARTED
            task.end(TaskState.FAILED if is_reboot else TaskState.KILLED, reason, exit_code=0)
        await cluster.until(lambda: cluster.tasks)
        (element,) = (await batch.status(job_id))["elements"]
        counts = element["failures"], element["losses"], element["preemptions"]
        assert counts == (0, 0, len(INTERRUPTIONS))

    play()


@scenario()
async def test_booking_requeues_a_job_also_while_no_scheduler_leads(cluster, batch):
    job_id = await batch.submit(retries=0)
    await batch.until_running(web=1)
    cluster.kill(batch.leader.host)
    booking = Booking("night", "shop", share_millionths=1_000_000, is_killing=True)
    await cluster.ask(SetBooking(booking=booking))
    await batch.until_running()
    await batch.start()
    await asyncio.sleep(2)
    job = await batch.status(job_id)
    assert job["state"] == "queued"
    assert "the booking night of role shop" in job["elements"][0]["attempts"][0]["message"]
    await cluster.ask(RemoveBooking(booking_id="night"))
    await batch.until_running(web=1)


@scenario()
async def test_kill_by_an_operator_cancels_the_job(cluster, batch):
    job_id = await batch.submit(retries=3)
    (task,) = await cluster.until(lambda: cluster.tasks)
    task.end(TaskState.KILLED, TaskReason.KILLED_BY_OPERATOR)
    assert (await batch.ended(job_id))["state"] == "cancelled"
