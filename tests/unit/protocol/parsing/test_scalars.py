"""Spellings and limits of sizes, amounts, rates, durations, times and addresses."""

import time

import pytest

from protocol.parsing.addresses import parse_address, split_addresses
from protocol.parsing.durations import parse_duration_ns, parse_seconds
from protocol.parsing.numbers import parse_number, parse_thousandths
from protocol.parsing.sizes import parse_bit_rate, parse_byte_rate, parse_size
from protocol.parsing.times import parse_time_ns

MIB, GIB, SECOND_NS = 1 << 20, 1 << 30, 10**9
NOON_NS = 1_896_091_200 * SECOND_NS  # 2030-01-31T12:00Z

SPELLINGS = {
    parse_size: {
        **dict.fromkeys(("512M", "512m", "512Mi", "512MiB", "512 mib", ".5G"), 512 * MIB),
        **dict.fromkeys(("1g", "1Gi", " 1GiB "), GIB),
        **{"1.1GiB": 1_181_116_007, "2GB": 2 * 10**9, "1kB": 1000, "0": 0, "8PiB": 1 << 53},
    },
    parse_thousandths: {"500m": 500, ".5": 500, "0.5000": 500, "2.": 2000, "1m": 1},
    parse_byte_rate: {"20MiB": 20 * MIB, "20M/s": 20 * MIB},
    parse_bit_rate: dict.fromkeys(("10M", "10mbit", "10Mbps", "10 Mbit/s", "10000000"), 10**7),
    parse_seconds: {
        **dict.fromkeys(("300", "3e2", "5m", "5 min", "5mins", "300secs", "4m60s", "300S"), 300),
        **{"1h30m": 5400, "1.5h": 5400, "500ms": 0.5, "2 weeks": 1_209_600, "0": 0, "1e-20": 1e-9},
    },
    parse_address: {"a:1": ("a", 1), "[::1]:7000": ("::1", 7000), "::1:7000": ("::1", 7000)},
    split_addresses: {"a:1, b:2,": ("a:1", "b:2"), "a:1 b:2\r": ("a:1", "b:2")},
}
REFUSED = {
    parse_size: ("128", "1.5B", "9PiB", "1 gig", "1e3M", "1,5G"),
    parse_thousandths: ("0.0001", "0.5m", "500M"),
    parse_bit_rate: ("10MB", "10MBps", "10MB/s", "1001T"),
    parse_duration_ns: ("30", "5M", "1y", "30m1h", "1h30", "36501d", "-1s"),
    parse_address: ("a", "a:0", "a:65536", "::1", "http://a:1", "a:1;b:2", "a b:1", "a:\u0667"),
}


@pytest.mark.parametrize("parse", SPELLINGS)
def test_usual_spellings_are_accepted(parse):
    assert {text: parse(text) for text in SPELLINGS[parse]} == SPELLINGS[parse]


@pytest.mark.parametrize(("parse", "text"), [(f, text) for f in REFUSED for text in REFUSED[f]])
def test_ambiguous_spelling_is_refused(parse, text):
    with pytest.raises(ValueError, match=r"\w+ \w+"):
        parse(text)


@pytest.mark.parametrize(
    "parse", [parse_size, parse_bit_rate, parse_seconds, lambda text: parse_number(text, 0, 100)]
)
def test_numbers_are_finite_bounded_and_independent_of_the_locale(parse):
    for text in ("", "inf", "nan", "-1", "1e30", str(10**30), "9" * 5000, "1,5", "1_0", "\u0663"):
        with pytest.raises(ValueError, match=r"^.{20,200}$"):
            parse(text)


def test_size_without_a_unit_shows_the_right_form():
    with pytest.raises(ValueError, match="such as 128MiB"):
        parse_size("128")


@pytest.fixture
def set_zone(monkeypatch):
    def set_zone(name):
        monkeypatch.setenv("TZ", name)
        time.tzset()

    yield set_zone
    monkeypatch.undo()
    time.tzset()


@pytest.mark.parametrize("zone", ["UTC0", "CET-1"])
def test_time_with_a_zone_or_an_offset_is_the_same_everywhere(set_zone, zone):
    set_zone(zone)
    for text in ("2030-01-31T12:00Z", "2030-01-31t12:00z", "2030-01-31 12:00 UTC", "+1h"):
        assert parse_time_ns(text, NOON_NS - 3600 * SECOND_NS) == NOON_NS
    for text in ("2030-01-31T13:00+01:00", "now"):
        assert parse_time_ns(text, NOON_NS) == NOON_NS
    assert parse_time_ns("-1s", NOON_NS) == NOON_NS - SECOND_NS


def test_time_without_a_zone_is_accepted_only_if_it_has_one_meaning(set_zone):
    set_zone("UTC0")
    assert parse_time_ns("2030-01-31T12:00", 0) == NOON_NS
    set_zone("CET-1")
    with pytest.raises(ValueError, match=r"12:00:00\+01:00 for local time or .*12:00:00Z for UTC"):
        parse_time_ns("2030-01-31T12:00", 0)


@pytest.mark.parametrize("text", ["01/02/2030", "2030-01-31+02:00", "2030-01-31T12:00+01:00 UTC"])
def test_ambiguous_time_is_refused(text):
    with pytest.raises(ValueError, match="not a valid time"):
        parse_time_ns(text, 0)
