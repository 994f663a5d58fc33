"""Parse decimal numbers exactly and independently of the locale."""

import re

# The bounds on digits keep the arithmetic cheap, and exceed every limit that a caller applies.
DECIMAL = r"(?:[0-9]{1,32}(?:\.[0-9]{0,32})?|\.[0-9]{1,32})"
INTEGER_MAX = (1 << 63) - 1
SHOWN_CHARS_MAX = 80

_AMOUNT = re.compile(rf"({DECIMAL})\s*(m?)")
_NUMBER = re.compile(rf"\+?{DECIMAL}(?:[eE][+-]?[0-9]{{1,2}})?")


def show(text: str) -> str:
    """Quote input for an error message, and truncate it if it is long."""
    return repr(text if len(text) <= SHOWN_CHARS_MAX else f"{text[:SHOWN_CHARS_MAX]}...")


def scale(decimal: str, factor: int) -> tuple[int, bool]:
    """Multiply text that matches `DECIMAL`. Return the product rounded up, and if it is exact."""
    whole, _, fraction = decimal.partition(".")
    product, rest = divmod(int(whole + fraction) * factor, 10 ** len(fraction))
    return product + bool(rest), not rest


def parse_thousandths(text: str) -> int:
    """Parse an amount such as `4`, `.5` or `500m` into thousandths. Raises: ValueError."""
    found = _AMOUNT.fullmatch(text.strip())
    if found is None:
        raise ValueError("expected a number such as 4, 0.5 or 500m, which must not be negative")
    thousandths, is_exact = scale(found[1], 1 if found[2] else 1000)
    if not is_exact:
        raise ValueError("at most three decimals are allowed; the smallest amount is 0.001 or 1m")
    return thousandths


def is_integer(text: str) -> bool:
    """Return whether the text is a whole number of at most 20 ASCII digits."""
    return text.isascii() and text.isdecimal() and len(text) <= 20


def is_number(text: str) -> bool:
    """Return whether the text is a finite, non-negative number such as `2`, `.5` or `1e3`."""
    return _NUMBER.fullmatch(text) is not None


def parse_number(text: str, minimum: float, maximum: float) -> float:
    """Parse a non-negative number within the bounds. Raises: ValueError."""
    if not is_number(text.strip()) or not minimum <= float(text) <= maximum:
        raise ValueError(f"{show(text)} is not a number from {minimum:.15g} to {maximum:.15g}")
    return float(text)
