"""Parse the name or number of a signal."""

import re
import signal

_REAL_TIME = re.compile(r"(RTMIN|RTMAX)([+-][0-9]{1,2})?")


def parse_signal(text: str) -> int:
    """Parse a signal such as `SIGQUIT`, `quit`, `3` or `SIGRTMIN+3`. Return 0 if it is none."""
    name = text.strip().upper().removeprefix("SIG")
    if found := _REAL_TIME.fullmatch(name):
        number = signal.Signals[f"SIG{found[1]}"] + int(found[2] or 0)
    elif name.isascii() and name.isdecimal() and len(name) <= 2:
        number = int(name)
    else:
        number = int(signal.Signals.__members__.get(f"SIG{name}", 0))
    return number if 0 < number <= signal.SIGRTMAX else 0
