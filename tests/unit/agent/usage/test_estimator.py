"""Slack: what tasks hold above what they use, found with care."""

from agent.core.state import TaskRecord
from agent.usage.estimator import SAMPLES_MIN, FixedEstimator, UsageEstimator
from agent.usage.series import Series
from protocol.messages.values import ContainerUsage, TaskDescription, TaskStatus
from protocol.resources import EMPTY, Resources, parse_resources

SECOND_NS = 1_000_000_000
GIB = 1 << 30


def task(launch: int = 1, resources: str = "cpus:4;mem:4GiB") -> TaskRecord:
    description = TaskDescription(f"t{launch}", resources=parse_resources(resources))
    return TaskRecord(launch, "fw-1", "web", "", description, TaskStatus())


class House:
    """Tasks that use so much cpu and memory, sample by sample."""

    def __init__(self, margin_milli: int = 250) -> None:
        self.series = Series()
        self.estimator = UsageEstimator(margin_milli)
        self.now_ns = 0
        self.cpu_ns = 0

    def live(self, cpus_milli: int, memory_bytes: int, samples: int = 1) -> Resources | None:
        found = None
        for _ in range(samples):
            self.now_ns += SECOND_NS
            self.cpu_ns += cpus_milli * SECOND_NS // 1000
            usage = ContainerUsage(
                cpu_ns=self.cpu_ns, memory_bytes=memory_bytes, stamp_ns=self.now_ns
            )
            self.series.add(1, usage)
            found = self.estimator.estimate([task()], self.series)
        return found


def test_nothing_is_said_before_enough_was_seen() -> None:
    house = House()
    assert house.live(1000, GIB, SAMPLES_MIN) is None
    assert house.live(1000, GIB) is not None


def test_slack_grows_to_what_is_above_peak_and_margin() -> None:
    house = House()
    found = house.live(1000, GIB, 40)
    assert found == Resources({"cpus": 2000, "mem": 2 * GIB})  # of 4: 1 is used, 1 is margin


def test_slack_falls_at_once_and_rises_slowly() -> None:
    house = House()
    house.live(0, 0, 40)
    assert house.live(3000, 3 * GIB, 2) == EMPTY
    rising = [house.live(0, 0) for _ in range(80)]
    assert rising[0] == EMPTY  # the peak is remembered for as long as its samples are
    assert rising[-1] == Resources({"cpus": 3000, "mem": 3 * GIB})
    between = [found for found in rising if found and 0 < found.scalars["cpus"] < 3000]
    assert len(between) > 5


def test_task_that_has_just_begun_has_none() -> None:
    house = House()
    house.live(0, 0, 40)
    before = house.estimator.estimate([task()], house.series)
    assert house.estimator.estimate([task(), task(2)], house.series) == before


def test_fixed_slack_is_no_more_than_tasks_hold() -> None:
    estimator = FixedEstimator(parse_resources("cpus:6;mem:1GiB"))
    assert estimator.estimate([task()], Series()) == Resources({"cpus": 4000, "mem": GIB})
    assert estimator.estimate([], Series()) == EMPTY
