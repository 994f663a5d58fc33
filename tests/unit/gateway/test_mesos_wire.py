"""The encodings of the Mesos v1 API: JSON, protobuf, RecordIO and content negotiation."""

import json
import math

import pytest

from quorate.gateway.mesos.wire import codec, negotiation, recordio
from quorate.gateway.mesos.wire.codec import JSON, PROTOBUF
from quorate.gateway.mesos.wire.json_mapping import DEPTH_MAX
from schedulers.sdk.http.errors import HttpError

TASK = {
    "name": "résumé\n",
    "task_id": {"value": "t"},
    "agent_id": {"value": "a"},
    "resources": [
        {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.5}},
        {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 1, "end": 2**63}]}},
    ],
    "command": {"value": "true", "shell": False, "arguments": ["a", ""]},
    "data": "AP8=",
    "limits": {"cpus": {"value": math.inf}},
}


def decode(value, type_name):
    return codec.decode(json.dumps(value).encode(), JSON, type_name)


def refusal(body, media_type, type_name):
    with pytest.raises(HttpError) as raised:
        codec.decode(body, media_type, type_name)
    return raised.value.status, raised.value.message


@pytest.mark.parametrize("media_type", [JSON, PROTOBUF])
def test_message_is_unchanged_by_a_round_trip(media_type):
    launch = {"type": "LAUNCH", "launch": {"task_infos": [TASK]}}
    call = {"type": "ACCEPT", "accept": {"operations": [launch]}}
    encoded = codec.encode(call, media_type, "scheduler.Call")
    assert codec.decode(encoded, media_type, "scheduler.Call") == call


def test_json_is_one_line_without_nulls_and_names_infinity():
    encoded = codec.encode(TASK | {"executor": None}, JSON, "TaskInfo")
    assert b"\n" not in encoded
    assert json.loads(encoded) == TASK | {"limits": {"cpus": {"value": "Infinity"}}}


def test_protobuf_uses_the_published_field_numbers():
    call = {"framework_id": {"value": "f"}, "type": "KILL", "kill": {"task_id": {"value": "t"}}}
    assert codec.encode(call, PROTOBUF, "scheduler.Call") == bytes.fromhex(
        "0a030a0166 1006 32050a030a0174"
    )


def test_unknown_protobuf_field_is_ignored():
    assert codec.decode(b"\x0a\x01x\xf8\x01\x07", PROTOBUF, "TaskID") == {"value": "x"}


@pytest.mark.parametrize(
    ("type_name", "given", "expected"),
    [
        ("CommandInfo", {"value": None, "other": 1, "uris": []}, {}),
        ("CommandInfo", {"shell": "false", "arguments": "a"}, {"shell": False, "arguments": ["a"]}),
        ("CommandInfo", {"uris": {"value": "u"}}, {"uris": [{"value": "u"}]}),
        ("CommandInfo", {"uris": [None]}, {}),
        ("Filters", {"refuse_seconds": "Infinity"}, {"refuse_seconds": math.inf}),
        ("TimeInfo", {"nanoseconds": str(2**63 - 1)}, {"nanoseconds": 2**63 - 1}),
        ("TimeInfo", {"nanoseconds": 1e9}, {"nanoseconds": 10**9}),
        ("FrameworkInfo.Capability", {"type": "FROM_A_LATER_RELEASE"}, {}),
        ("scheduler.Call", {"type": 2}, {"type": "TEARDOWN"}),
        ("UUID", {"value": "-_8"}, {"value": "+/8="}),
        ("google.protobuf.Duration", "1.5s", {"seconds": 1, "nanos": 500_000_000}),
    ],
)
def test_json_is_read_as_leniently_as_mesos_reads_it(type_name, given, expected):
    assert decode(given, type_name) == expected


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"task_id": {}}, "task_id.value: this field is required"),
        ({"name": 7}, "name: expected a string"),
        ({"command": "true"}, "command: expected an object"),
        ({"command": {"shell": 1}}, "command.shell: expected true or false"),
        ({"data": "not base64!"}, "data: expected bytes in base64"),
        ({"limits": {"cpus": {"value": True}}}, "limits.value: expected a number"),
        ({"resources": {"name": "x", "type": "OTHER"}}, "resources.type: unknown value"),
        ({"max_completion_time": {"nanoseconds": 2**63}}, "nanoseconds: expected a whole number"),
        ({"max_completion_time": {"nanoseconds": "nan"}}, "nanoseconds: expected a whole number"),
    ],
)
def test_invalid_json_is_refused_with_the_path_of_the_field(change, expected):
    status, text = refusal(json.dumps(TASK | {"limits": {}} | change).encode(), JSON, "TaskInfo")
    assert status == 400
    assert expected in text


@pytest.mark.parametrize(
    ("media_type", "body", "expected"),
    [
        (JSON, b"{", "truncated"),
        (JSON, b"[]", "expected an object"),
        (JSON, b"[" * 100_000, "nested more than"),
        (PROTOBUF, b"\x0a\x09x", "corrupt"),
        (PROTOBUF, b"", "value: this field is required"),
        (PROTOBUF, b"\x0a\x01\xff", "value: expected text in UTF-8"),
    ],
    ids=range(6),
)
def test_malformed_body_is_refused(media_type, body, expected):
    status, text = refusal(body, media_type, "TaskID")
    assert status == 400
    assert expected in text


@pytest.mark.parametrize("media_type", [JSON, PROTOBUF])
def test_size_and_nesting_are_limited(media_type):
    container = {"value": "x"}
    for _ in range(DEPTH_MAX - 1):
        container = {"value": "x", "parent": container}
    deepest = codec.encode(container, media_type, "ContainerID")
    assert codec.decode(deepest, media_type, "ContainerID") == container
    too_deep = codec.encode({"value": "x", "parent": container}, media_type, "ContainerID")
    assert "nested more than 32 levels" in refusal(too_deep, media_type, "ContainerID")[1]
    assert refusal(b" " * (5 << 20), media_type, "ContainerID")[0] == 413


@pytest.mark.parametrize("chunk_bytes", [1, 2, 7, 1000])
def test_records_are_found_wherever_the_chunks_end(chunk_bytes):
    records = [b"first", b"", b"12\n" * 50]
    stream, decoder = b"".join(map(recordio.frame, records)), recordio.Decoder()
    chunks = (stream[start : start + chunk_bytes] for start in range(0, len(stream), chunk_bytes))
    assert [record for chunk in chunks for record in decoder.feed(chunk)] == records
    decoder.finish()


@pytest.mark.parametrize(
    ("stream", "status"),
    [(b"x", 400), (b"\n", 400), (b"1" * 21, 400), (b"11\n", 413), (b"2\na", 400)],
)
def test_invalid_record_stream_is_refused(stream, status):
    decoder = recordio.Decoder(record_bytes_max=10)
    with pytest.raises(HttpError) as raised:
        decoder.feed(stream)
        decoder.finish()
    assert raised.value.status == status


@pytest.mark.parametrize(
    ("accept", "expected"),
    [
        ("", JSON),
        ("application/*", JSON),
        ("Application/X-Protobuf", PROTOBUF),
        ("application/json; q=0, */*", PROTOBUF),
        ("text/html, image/gif, *; q=.2", JSON),
    ],
)
def test_response_has_the_type_that_the_client_prefers(accept, expected):
    assert negotiation.accepted_type({"accept": accept}) == expected


@pytest.mark.parametrize(
    ("check", "headers", "status"),
    [
        (negotiation.accepted_type, {"accept": "text/html"}, 406),
        (negotiation.content_type, {}, 400),
        (negotiation.content_type, {"content-type": "text/plain"}, 415),
    ],
)
def test_unusable_media_type_has_the_status_that_mesos_gives(check, headers, status):
    with pytest.raises(HttpError) as raised:
        check(headers)
    assert raised.value.status == status
