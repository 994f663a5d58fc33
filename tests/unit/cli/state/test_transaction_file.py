"""Transactions as lines of JSON: what is printed can be changed and given back."""

import io

import pytest

from quorate.cli.commands.state.output import print_items
from quorate.cli.commands.state.transaction_file import BYTES_MAX, read_transaction
from rlog.kv.messages import Change, Condition, Item


def test_line_says_what_a_key_becomes_and_what_it_must_have_been() -> None:
    lines = b"""
        {"key": "a", "value": "new", "version": 0, "lease": "lead"}
        {"key": "b", "value": null}
        {"key": "c", "version": 7}
    """
    assert read_transaction(io.BytesIO(lines)) == (
        [Change("a", b"new", lease="lead"), Change("b", is_expunged=True)],
        [Condition("a", 0), Condition("c", 7)],
    )


def test_what_is_printed_can_be_given_back(capsys: pytest.CaptureFixture[str]) -> None:
    print_items([Item("text", "ü\n".encode(), 3), Item("bytes", b"\xff\x00", 4)], "json")
    printed = io.BytesIO(capsys.readouterr().out.encode())
    assert read_transaction(printed) == (
        [Change("text", "ü\n".encode()), Change("bytes", b"\xff\x00")],
        [Condition("text", 3), Condition("bytes", 4)],
    )


@pytest.mark.parametrize(
    ("lines", "said"),
    [
        (b'{"key": "a", "value": "b"}\n{"value": "b"}', "line 2: .*`key`"),
        (b'{"key": "a", "valeu": "b"}', "line 1: .*`valeu`"),
        (b'{"key": "a"', "line 1: "),
        (b'{"key": "a"}', "line 1: a line needs"),
        (b'{"key": "a", "value": "b", "base64": "Yg=="}', "line 1: a line needs"),
        (b'{"key": "a", "version": -1}', "line 1: .*version"),
        (b" " * (BYTES_MAX + 1), "split it"),
    ],
)
def test_what_cannot_be_meant_is_refused(lines: bytes, said: str) -> None:
    with pytest.raises(ValueError, match=said):
        read_transaction(io.BytesIO(lines))
