"""Properties of the ticket parser and of a grant's secret."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from protocol.errors import Malformed, TooLarge
from protocol.security.grants import Claims, decode_ticket, derive_secret, encode_ticket
from protocol.security.handshake_types import TICKET_BYTES_MAX

KEY = b"k" * 32
EXAMPLE = Claims("web-team", "a1", "logs", 5, "f1", "t1", 3)
ids, numbers = st.text(max_size=20), st.integers(0, 2**63 - 1)
claims = st.builds(
    Claims,
    principal=st.text(min_size=1, max_size=20),
    agent_id=ids,
    action=st.sampled_from(["logs", "exec", "view"]),
    expires_ns=numbers,
    framework_id=ids,
    task_id=ids,
    launch=numbers,
    roles=st.lists(ids, max_size=4).map(tuple),
)


@given(claims)
def test_ticket_keeps_its_claims(stated):
    assert decode_ticket(encode_ticket(stated)) == stated


@given(st.binary(max_size=200) | st.text('{}[]":,\\ud801e-. ').map(str.encode))
def test_arbitrary_bytes_are_malformed(content):
    with pytest.raises(Malformed):
        decode_ticket(content)


@given(claims, st.data())
def test_changed_ticket_is_malformed_or_has_another_secret(stated, data):
    ticket = encode_ticket(stated)
    start = data.draw(st.integers(0, len(ticket)))
    changed = ticket[:start] + data.draw(st.binary(max_size=4)) + ticket[start + 1 :]
    with suppress(Malformed):
        assert decode_ticket(encode_ticket(decode_ticket(changed))) == decode_ticket(changed)
    assert (derive_secret(KEY, changed) == derive_secret(KEY, ticket)) == (changed == ticket)


@given(claims, st.data())
def test_truncated_ticket_is_malformed(stated, data):
    ticket = encode_ticket(stated)
    with pytest.raises(Malformed):
        decode_ticket(ticket[: data.draw(st.integers(0, len(ticket) - 1))])


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b'"logs"', b'"admin"'),
        (b'"web-team"', b'""'),
        (b'"launch":3', b'"launch":-3'),
        (b'"launch":3', b'"launch":' + b"9" * 30),
        (b'"launch":3', b'"launch":3,"only_on":"mondays"'),
        (b'"launch":3', b'"roles":' + b"[" * 2000),
        (b'"t1"', b'"\xff"'),
        (b"}", b"}" + b" " * TICKET_BYTES_MAX),
    ],
    ids=range(8),
)
def test_invalid_claim_is_malformed(old, new):
    with pytest.raises(Malformed):
        decode_ticket(encode_ticket(EXAMPLE).replace(old, new))


def test_ticket_that_would_not_fit_into_a_hello_is_refused():
    with pytest.raises(TooLarge):
        encode_ticket(replace(EXAMPLE, roles=("r" * 100,) * 30))


def test_secret_depends_on_the_key():
    ticket = encode_ticket(EXAMPLE)
    assert derive_secret(KEY, ticket) != derive_secret(b"o" * 32, ticket)


def test_granted_role_covers_only_its_subtree():
    granted = replace(EXAMPLE, roles=("eng",))
    covered = [role for role in ("eng", "eng/web", "engine", "data") if granted.covers_role(role)]
    assert covered == ["eng", "eng/web"]
    assert replace(EXAMPLE, roles=("",)).covers_role("data")
    assert not EXAMPLE.covers_role("data")
