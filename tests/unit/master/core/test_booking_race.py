"""A booking competes with a scheduler that accepts an offer before the master's next tick."""

import asyncio

from protocol.messages.operator import RemoveBooking, SetBooking
from protocol.messages.values import Booking
from tests.unit.schedulers.sdk.harness import reaches, scenario, spec_of, started


@scenario(agents=1)
async def test_booking_keeps_the_resources_of_the_task_that_it_has_killed(cluster):
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of(), 1)
    await reaches(cluster, scheduler, "done")
    await cluster.ask(SetBooking(booking=Booking("all", "night", 1_000_000, is_killing=True)))
    await asyncio.sleep(5)
    assert (len(cluster.launches), cluster.tasks) == (1, [])
    await cluster.ask(RemoveBooking(booking_id="all"))
    await cluster.until(lambda: cluster.tasks)
