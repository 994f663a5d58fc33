"""Parsers for numeric flags, for `typer.Option(parser=...)`.

Typer's own `float` type accepts `nan` and `inf`, and no units.
"""

from collections.abc import Callable

import typer

from protocol.parsing.durations import DURATION_S_MAX, parse_seconds
from protocol.parsing.numbers import parse_number


def duration_flag(
    minimum_s: float = 0, maximum_s: float = DURATION_S_MAX
) -> Callable[[str], float]:
    """Return a parser that converts a duration such as `30`, `90s` or `1h30m` to seconds."""

    def duration(text: str) -> float:
        try:
            return parse_seconds(str(text), minimum_s, maximum_s)  # A default value is a number.
        except ValueError as error:
            raise typer.BadParameter(str(error)) from None

    return duration


def number_flag(minimum: float, maximum: float, suffix: str = "") -> Callable[[str], float]:
    """Return a parser for a number within the bounds, which may end with `suffix`, such as `%`."""

    def number(text: str) -> float:
        try:
            return parse_number(str(text).removesuffix(suffix), minimum, maximum)
        except ValueError as error:
            raise typer.BadParameter(str(error)) from None

    return number
