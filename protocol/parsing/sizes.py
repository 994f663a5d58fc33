"""Parse sizes in bytes and rates in bytes or bits per second."""

import re

from protocol.parsing.numbers import DECIMAL, scale

BYTES_MAX = 1 << 53  # 8 PiB, the largest amount of any resource.
BITS_PER_S_MAX = 10**15

# A single letter is a binary unit, as in Docker, systemd and the JVM.
_UNITS = {"b": 1} | {
    f"{letter}{suffix}": base**power
    for power, letter in enumerate("kmgtp", 1)
    for suffix, base in (("", 1024), ("i", 1024), ("ib", 1024), ("b", 1000))
}
_SIZE = re.compile(rf"({DECIMAL})\s*([A-Za-z]{{0,16}})")
# `MBps` is bytes, so the `b` of `bps` must be in lower case.
_BIT_RATE = re.compile(rf"({DECIMAL})\s*([kmgtKMGT]?)(?:(?i:bit)(?:/s)?|bps|b/s)?")


def parse_size(text: str, *, default_unit: str = "") -> int:
    """Parse a size such as `512MiB`, `1g` or `1.5GB`, and round it up to whole bytes.

    A number without a unit is refused, unless it is 0 or the caller gives `default_unit`.
    Raises: ValueError.
    """
    found = _SIZE.fullmatch(text.strip())
    if found is None:
        raise ValueError("expected a size such as 512MiB or 1.5GiB, which must not be negative")
    number, unit = found[1], found[2] or default_unit
    if not unit:
        if scale(number, 1)[0] == 0:
            return 0
        raise ValueError(f"a size needs a unit, such as {number}MiB or {number}GiB")
    factor = _UNITS.get(unit.lower())
    if factor is None:
        raise ValueError(f"unknown unit {unit!r}; valid units are B, KiB to PiB, and kB to PB")
    size_bytes, is_exact = scale(number, factor)
    if factor == 1 and not is_exact:
        raise ValueError("the size is not a whole number of bytes")
    if size_bytes > BYTES_MAX:
        raise ValueError("the size is too large; the limit is 8PiB")
    return size_bytes


def parse_byte_rate(text: str) -> int:
    """Parse a rate such as `20MiB` or `20MiB/s` into bytes per second. Raises: ValueError."""
    return parse_size(text.strip().removesuffix("/s"))


def parse_bit_rate(text: str) -> int:
    """Parse a rate such as `10M`, `10mbit` or `10Mbps` into bits per second. Raises: ValueError."""
    found = _BIT_RATE.fullmatch(text.strip())
    if found is None:
        raise ValueError("expected a rate such as 500k, 10M or 1.5G, in bits per second")
    bits, _ = scale(found[1], 1000 ** " kmgt".index(found[2].lower() or " "))
    if bits > BITS_PER_S_MAX:
        raise ValueError("the rate is too large; the limit is 1000T bits per second")
    return bits
