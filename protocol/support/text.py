"""Text helpers for plurals and for printing untrusted input."""


def count_of(number: int, noun: str) -> str:
    """Return `1 offer` or `2 offers`."""
    return f"{number} {noun}{'' if number == 1 else 's'}"


def escape(text: str) -> str:
    """Escape unprintable characters as Python does, so that the text cannot control a terminal."""
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)
