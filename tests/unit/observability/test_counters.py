"""Tallies: they say what the library's own metrics would."""

import pytest
from prometheus_client import CollectorRegistry, Counter, Histogram, generate_latest

from observability.metrics.counters import FastCounter, FastHistogram


@pytest.fixture(autouse=True)
def no_birthdays(monkeypatch: pytest.MonkeyPatch) -> None:
    """The library's own also say when they were made, unless they are told not to."""
    monkeypatch.setattr("prometheus_client.metrics._use_created", False)


def test_tally_says_what_a_counter_would() -> None:
    ours, theirs = CollectorRegistry(), CollectorRegistry()
    tally = FastCounter("things", "Things.", "kind", ours)
    counter = Counter("things", "Things.", ["kind"], registry=theirs)
    for kind, number in (("a", 1), ("b", 2), ("a", 3)):
        tally.counts[kind] += number
        counter.labels(kind).inc(number)
    assert generate_latest(ours) == generate_latest(theirs)


def test_spread_says_what_a_histogram_would() -> None:
    ours, theirs = CollectorRegistry(), CollectorRegistry()
    bounds = (0.5, 1, 20)
    spread = FastHistogram("seconds", "How long.", bounds, ours)
    histogram = Histogram("seconds", "How long.", buckets=bounds, registry=theirs)
    for value in (0, 0.5, 0.7, 1, 3, 20, 21.5):
        spread.observe(value)
        histogram.observe(value)
    assert generate_latest(ours) == generate_latest(theirs)
