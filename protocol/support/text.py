"""Wording: what sentences need that are made of numbers, or of strangers' words."""


def count_of(number: int, what: str) -> str:
    """Return `1 offer` or `2 offers`."""
    return f"{number} {what}{'' if number == 1 else 's'}"


def escape(text: str) -> str:
    """Return text that steers no terminal: what cannot be printed as Python's strings have it."""
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)
