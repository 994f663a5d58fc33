"""Parse content digests of the form `sha256:` followed by 64 hexadecimal digits."""

KIND, DIGITS = "sha256", 64


def parse_digest(text: str) -> str:
    """Return the hexadecimal digits of a digest.

    Raises: ValueError.
    """
    kind, _, digits = text.lower().partition(":")
    if kind != KIND or len(digits) != DIGITS or not set(digits) <= set("0123456789abcdef"):
        raise ValueError(f"{text[:80]!r} is not {KIND}: followed by {DIGITS} hexadecimal digits")
    return digits
