"""Patterns: what strangers may ask of a text."""

import pytest

from protocol.model.patterns import matches, validate_pattern


def test_pattern_is_of_the_whole_text() -> None:
    assert matches("r[12]", "r1")
    assert not matches("r[12]", "r10")
    assert matches("(?i)straße-.", "STRAßE-é")


@pytest.mark.parametrize(
    ("pattern", "fault"),
    [
        ("(a", "missing ): (a"),
        (r"(a)\1", r"invalid escape sequence: \1"),
        ("(?=a)a", "invalid perl operator: (?="),
        ("a{99}", "it compiles to 103 instructions; at most 100 are allowed"),
        ("((a{99}){99}){99}", "invalid repetition size"),
    ],
)
def test_pattern_that_is_none_is_told_so(pattern: str, fault: str) -> None:
    assert fault in (validate_pattern(pattern) or "")


def test_pattern_that_others_would_try_for_ever_is_answered() -> None:
    mean = "(x+x+)+y"  # the library of Python tries 2^1000 ways
    assert validate_pattern(mean) is None
    assert not matches(mean, "x" * 1000)
