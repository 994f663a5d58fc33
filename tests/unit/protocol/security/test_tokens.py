"""Join tokens and the bootstrap file."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from protocol.model import identities
from protocol.security import scram
from protocol.security.bootstrap import Bootstrap, BootstrapToken, format_bootstrap, load_bootstrap
from protocol.security.directory import make_secret_verifier
from protocol.security.tokens import JoinToken, TokenError, is_token_id, new_token, parse_token
from protocol.support.settings import ConfigError

tokens = st.randoms(use_true_random=False).map(lambda rng: new_token(rng.randbytes))
spaces = st.text(" \t\r\n", max_size=5)


@given(tokens, st.sampled_from(["", "\ufeff"]), spaces, spaces)
def test_token_survives_a_file(token, mark, before, after):
    assert parse_token(mark + before + token.text + after) == token
    assert is_token_id(token.token_id)
    assert token.principal == f"join:{token.token_id}"


@given(st.text() | st.text("qj1.0123456789abcdef \n", max_size=80))
def test_any_text_is_a_token_or_a_token_error(text):
    try:
        token = parse_token(text)
    except TokenError:
        return
    assert token.text in text


@given(tokens, st.integers(0, 64), st.integers(0, 3), st.text(max_size=3))
def test_damaged_token_is_never_read_as_the_original_nor_repeated(token, start, length, inserted):
    damaged = token.text[:start] + inserted + token.text[start + length :]
    try:
        outcome = parse_token(damaged)
    except TokenError as error:
        outcome = str(error)
    if isinstance(outcome, JoinToken):
        assert outcome.text == damaged.removeprefix("\ufeff").strip()
    else:
        assert token.secret[:8] not in outcome


def test_secret_is_not_in_the_representation():
    token = new_token()
    assert token.secret not in repr(token)


def test_masters_accept_exactly_the_verifiers_that_clients_can_use():
    assert identities.ITERATIONS_MIN == scram.ITERATIONS_MIN
    assert identities.ITERATIONS_MAX == scram.ITERATIONS_MAX
    assert identities.SALT_BYTES_MAX == scram.NONCE_BYTES_MAX


def test_huge_text_is_refused():
    with pytest.raises(TokenError):
        parse_token(new_token().text + " " * 10**7)


VERIFIER = make_secret_verifier("secret")
BOOTSTRAP = Bootstrap("admin", VERIFIER, BootstrapToken("0123456789ab", VERIFIER))
TEXT = format_bootstrap(BOOTSTRAP)


@pytest.mark.parametrize(
    "content", [TEXT.encode(), TEXT.replace("\n", "\r\n").encode("utf-8-sig")], ids=["LF", "BOM"]
)
def test_bootstrap_file_is_read_back(tmp_path, content):
    (tmp_path / "bootstrap").write_bytes(content)
    assert load_bootstrap(str(tmp_path / "bootstrap")) == BOOTSTRAP


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (None, "cannot be read"),
        ("", "truncated"),
        (TEXT[:-20], "truncated"),
        (TEXT.replace('"admin": "admin"', '"admin": "a b"'), "'a b' is not valid"),
        (TEXT.replace('"ttl_s"', '"ttl"'), "unknown field `ttl`"),
        (TEXT.replace("86400", "0"), "ttl_s must be"),
        (TEXT.replace("4096", "1"), "iterations"),
        (TEXT.replace("0123456789ab", "x"), "not the id of a join token"),
    ],
    ids=range(8),
)
def test_bad_bootstrap_file_is_refused_with_its_path(tmp_path, text, problem):
    path = tmp_path / "bootstrap"
    if text is not None:
        path.write_text(text)
    with pytest.raises(ConfigError, match=problem) as raised:
        load_bootstrap(str(path))
    assert str(path) in str(raised.value)
