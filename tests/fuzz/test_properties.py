"""Seeded property tests of the parsers for handshakes, frames, tokens and grants."""

import dataclasses

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from protocol.security.tls import native_client_context
from protocol.security.tls_settings import TlsSettings
from protocol.transport.tls_stream import RECORD_BYTES, TlsStream
from tests.fuzz import targets
from tests.support.effort import effort
from tests.unit.protocol.codecs.strategies import STRUCTS, messages

EXAMPLES = settings(max_examples=effort(150, 3000))
LINK_MESSAGES = {node.name: messages(node) for node in STRUCTS if "link.capnp" in node.schema}
# Each edit replaces a slice. Equal lengths keep the rest of a frame aligned.
EDITS = st.lists(
    st.tuples(st.integers(0, 1000), st.sampled_from([None, None, 0, 1, 8]), st.binary(max_size=8)),
    max_size=3,
)


@pytest.mark.parametrize("name", targets.TARGETS)
def test_parser_keeps_its_invariants_on_damaged_input(name):
    target = targets.TARGETS[name]

    @EXAMPLES
    @given(st.sampled_from(targets.SAMPLES[target]()), EDITS)
    def check(sample, edits):
        data = bytearray(sample)
        for position, length, content in edits:
            start = position % (len(data) + 1)
            data[start : start + (len(content) if length is None else length)] = content
        target(bytes(data))

    check()


def test_recorded_conversation_succeeds_on_both_sides():
    hello, challenge, proof, welcome = targets.conversation()
    client, server = targets.new_sides()
    assert [server.receive(hello), server.receive(proof)] == [challenge, welcome]
    assert [client.receive(challenge), client.receive(welcome)] == [proof, None]
    assert client.agreement
    assert server.agreement


@EXAMPLES
@given(st.data(), st.integers(0, 3))
def test_changed_field_of_any_handshake_message_is_detected(data, index):
    changed = list(targets.conversation())
    other = data.draw(LINK_MESSAGES[type(changed[index]).__name__])
    name = data.draw(st.sampled_from([field.name for field in dataclasses.fields(other)]))
    changed[index] = dataclasses.replace(changed[index], **{name: getattr(other, name)})
    targets.server_handshake(targets.encode(*changed[0::2]))
    targets.client_handshake(targets.encode(*changed[1::2]))


@EXAMPLES
@given(st.lists(st.deferred(lambda: st.sampled_from(targets.conversation())), max_size=5))
def test_handshake_messages_count_only_in_their_order(sequence):
    targets.server_handshake(targets.encode(*sequence))
    targets.client_handshake(targets.encode(*sequence))


@settings(max_examples=effort(40, 1000))
@given(st.lists(st.integers(1, 3 * RECORD_BYTES), max_size=4), st.integers(50, 5 * RECORD_BYTES))
def test_decryption_does_not_depend_on_the_sizes_of_reads(sizes, read_bytes):
    client = TlsStream(native_client_context(TlsSettings(), "quorate"), "localhost")
    server = TlsStream(targets.server_context())
    while not server.is_established:
        client.shake_hands(server.take_output())
        server.shake_hands(client.take_output())
    sent = [bytes([size % 251]) * size for size in sizes]
    wire = b"".join(record for each in sent for record in client.encrypt([each])) + client.close()
    reads = [wire[start : start + read_bytes] for start in range(0, len(wire), read_bytes)]
    assert b"".join(map(server.decrypt, reads)) == b"".join(sent)
    assert server.is_closed
