"""Series: the last samples, and what follows from two of them."""

from agent.usage.series import SAMPLES_MAX, SECOND_NS, Rates, Series
from protocol.messages.values import ContainerUsage


def test_rates_are_of_the_last_two_samples() -> None:
    series = Series()
    series.add(1, ContainerUsage(cpu_ns=0, stamp_ns=0))
    assert series.rates_of(1) == Rates()
    series.add(1, ContainerUsage(cpu_ns=0, stamp_ns=SECOND_NS, periods=10))
    later = ContainerUsage(
        cpu_ns=SECOND_NS,
        stamp_ns=3 * SECOND_NS,
        periods=30,
        throttled_periods=5,
        io_read_bytes=200,
        io_write_bytes=400,
    )
    series.add(1, later)
    assert series.rates_of(1) == Rates(500, 100, 200, 250_000)


def test_clock_that_is_set_back_makes_no_rates() -> None:
    series = Series()
    series.add(1, ContainerUsage(cpu_ns=5, stamp_ns=SECOND_NS))
    series.add(1, ContainerUsage(cpu_ns=9, stamp_ns=0))
    assert series.rates_of(1) == Rates()


def test_series_are_short_and_end_with_their_containers() -> None:
    series = Series()
    for stamp_ns in range(SAMPLES_MAX + 5):
        series.add(1, ContainerUsage(stamp_ns=stamp_ns))
    series.add(2, ContainerUsage())
    assert [each.stamp_ns for each in series.samples_of(1)] == list(range(5, SAMPLES_MAX + 5))
    series.keep_only({2: ContainerUsage()})
    assert list(series) == [2]


def test_what_a_sandbox_holds_is_in_the_next_samples() -> None:
    series = Series()
    series.add(1, ContainerUsage())
    series.set_disk_bytes(1, 4096)
    series.set_disk_bytes(2, 4096)  # has ended meanwhile
    assert series.add(1, ContainerUsage()).disk_bytes == 4096
    assert series.add(2, ContainerUsage()).disk_bytes == 0
