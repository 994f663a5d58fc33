"""A hook, a timer or `run` that raises stores and sends nothing of its step."""

import asyncio

import pytest

from schedulers.sdk import DeclarativeScheduler, Replica
from tests.unit.schedulers.sdk.harness import scenario, spec_of

JOB = spec_of("true", checks=(), restarts=False)


class Queue(DeclarativeScheduler):
    """Declares a second job when the first has ended, in the place that `place` names."""

    place, is_faulty = "", False

    def started(self):
        self.jobs, self.has_ended = self.store.table("jobs", str), asyncio.Event()
        if "first" not in self.instances:
            self.jobs["first"] = "queued"
            self.instances.declare("first", JOB)
        self.loaded = dict(self.jobs), set(self.instances)
        if self.place != "hook" and self.instances["first"].is_finished:
            self.notice()

    def instance_changed(self, before, after):
        if after and after.name == "first" and after.is_finished:
            self.notice()

    def notice(self):
        if self.place == "hook":
            self.finish()
        elif self.place == "timer":
            self.timers.set("finish", self.now() + 1, self.finish)
        elif self.place == "after_commit":
            self.store.after_commit(self.finish)
        self.has_ended.set()

    async def run(self):
        await self.has_ended.wait()
        if self.place == "run":
            await self.store.flush()
            self.finish()

    def finish(self):
        self.jobs["first"] = "half-handled"
        self.instances.declare("second", JOB)
        if self.is_faulty:
            raise OSError("a passing fault")
        self.jobs["first"] = "done"


@pytest.mark.parametrize("place", ["hook", "timer", "after_commit", "run"])
@scenario(agents=1)
async def test_next_leader_handles_the_event_again(cluster, place):
    sound = type("Sound", (Queue,), {"place": place})
    faulty = type("Faulty", (sound,), {"is_faulty": True})
    with pytest.raises(OSError, match="a passing fault"):
        await Replica(cluster.framework(), faulty, now=cluster.now, rng=cluster.rng).run()
    await asyncio.sleep(5)
    assert len(cluster.launches) == 1
    cluster.start_replica(sound)
    scheduler = await cluster.scheduler()
    assert scheduler.loaded == ({"first": "queued"}, {"first"})
    await cluster.until(lambda: scheduler.jobs["first"] == "done" and len(cluster.launches) == 2)


@scenario(agents=1)
async def test_hook_whose_exception_is_swallowed_stores_nothing(cluster):
    class Faulty(DeclarativeScheduler):
        def instance_changed(self, before, after):
            raise OSError("a passing fault")

    replica = cluster.start_replica(Faulty)
    old = await cluster.scheduler()
    with pytest.raises(OSError, match="a passing fault"):
        old.instances.declare("job", JOB)
    await cluster.until(lambda: replica.scheduler not in (None, old))
    assert not replica.scheduler.instances and not cluster.launches
