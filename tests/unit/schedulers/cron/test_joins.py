"""A job with several parents waits for the successes that belong to the same run."""

import asyncio

import pytest

from schedulers.cron import joins
from schedulers.cron.records import JobState
from tests.unit.schedulers.cron.harness import NEVER, Cron
from tests.unit.schedulers.sdk.harness import scenario

DIAMOND = {"start": [], "slow": ["start"], "fast": ["start"], "join": ["slow", "fast"]}


class Pipeline:
    """Jobs whose tasks run until the test ends them."""

    def __init__(self, cron):
        self.cron, self.cluster = cron, cron.cluster

    @classmethod
    async def apply(cls, cluster, graph):
        cron, job = await Cron.start(cluster), {"command": "work", "retries": 0, "overlap": "allow"}
        await cron.apply(
            *(
                job | {"name": name} | ({"parents": parents} if parents else {"schedule": NEVER})
                for name, parents in graph.items()
            )
        )
        return cls(cron)

    async def play(self, steps):
        """`+a` runs a job, `=a` marks it as successful, and `*` is a failover.

        `a` ends the job's oldest task with success, `^a` its newest, and `!a` fails the oldest.
        """
        for step in steps.split():
            name = step.lstrip("+=!^")
            if step == "*":
                self.cluster.kill(self.cron.host)
                self.cron = await Cron.start(self.cluster)
            elif step[0] in "+=":
                path = f"/job/{name}" if step[0] == "+" else f"/job/success/{name}"
                (await self.cron.http.put(path)).raise_for_status()
            else:
                tasks = [each for each in self.cluster.tasks if each.description.name == name]
                tasks[-1 if step[0] == "^" else 0].exit(int(step[0] == "!"))
            await asyncio.sleep(0.5)
        return len(self.cron.runs("join"))


@pytest.mark.parametrize(
    ("graph", "steps"),
    [
        pytest.param(DIAMOND, ["=start slow !fast =start * fast", "* slow"], id="failed"),
        pytest.param(DIAMOND, ["=start =start !fast fast slow", "slow"], id="overlapping"),
        pytest.param(DIAMOND, ["=start =start fast fast", "^slow", "slow"], id="overtaken"),
        pytest.param(DIAMOND, ["=start slow !fast +fast", "fast"], id="manual repair"),
        pytest.param(DIAMOND, ["+fast fast =start slow", "fast"], id="manual beforehand"),
        pytest.param(DIAMOND, ["=slow", "=fast"], id="only manual"),
        pytest.param(
            DIAMOND | {"root": [], "start": ["root"]},
            ["=root start slow !fast +start start fast", "slow"],
            id="manual fork",
        ),
        pytest.param(
            DIAMOND | {"join": ["start", "fast"]},
            ["=start !fast +start start", "fast"],
            id="triangle",
        ),
        pytest.param(
            {"a": [], "b": [], "join": ["a", "b"]}, ["=a =a *", "=b =b", "=a"], id="independent"
        ),
        pytest.param(
            DIAMOND | {"other": [], "join": ["slow", "fast", "other"]},
            ["=start slow fast =start slow fast =start fast", "=other =other", "slow"],
            id="diamond and independent",
        ),
        pytest.param(
            {"r": [], "a": [], "b": [], "x": ["r", "a"], "y": ["r", "b"], "join": ["x", "y"]},
            ["=r =a x =r =b", "y"],
            id="branches that skip runs",
        ),
        pytest.param(
            {"a": [], "b": [], "x": ["a", "b"], "y": ["a", "b"], "join": ["x", "y"]},
            ["=a =b x !y =a =b y", "x"],
            id="two joins",
        ),
    ],
)
@scenario(agents=1)
async def test_join_runs_once_more_after_each_group_of_steps(cluster, graph, steps):
    pipeline = await Pipeline.apply(cluster, graph)
    assert [await pipeline.play(each) for each in steps] == list(range(len(steps)))


@scenario(agents=1)
async def test_status_names_the_parent_whose_success_is_from_an_earlier_run(cluster):
    pipeline = await Pipeline.apply(cluster, DIAMOND)
    await pipeline.play("=start slow !fast =start fast")
    assert (await pipeline.cron.get("/status/join"))["waitingFor"] == ["slow"]


def test_unmatched_successes_are_bounded_and_an_older_state_counts():
    state = JobState()
    for number in range(100):
        lineage = (joins.make_origin("start", number),)
        state, due = joins.note_success(("a", "b"), state, "a", lineage, lambda *_: False)
    assert due is None and len(state.unmatched["a"]) == joins.KEPT_PER_PARENT_MAX
    older = JobState(done_parents=("b",))
    assert joins.note_success(("a", "b"), older, "a", (), lambda *_: False) == (JobState(), ())
