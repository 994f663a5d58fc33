"""Reads the state in a data directory as plain values, and compares such values."""

import msgspec

LOG_DIRECTORIES = {"agent": "agent/log", "master": "master", "rlog": "rlog"}
HEADER_BYTES = {"agent": 1, "master": 1, "rlog": 2}  # before the msgpack part of a snapshot


def read_states(archive, machine):
    """Return the dumped state at the snapshot, and after the entries that follow it."""
    state = machine.load(archive.snapshot_content())
    at_snapshot = machine.dump(state)
    summary = getattr(archive, "summary", None) or archive.outline  # its name in release 0.1.0
    entries = list(archive.payloads(summary.last))
    assert entries, "the log has no entries after its snapshot"
    for entry in entries:
        state.now_ns, events = machine.decode(entry.payload)
        for event in events:
            machine.apply(state, event)
    return at_snapshot, machine.dump(state)


def decode_plain(daemon, snapshot):
    """Return a snapshot as dicts and lists. The master's `soft` key never holds any data."""
    plain = msgspec.msgpack.decode(snapshot[HEADER_BYTES[daemon] :])
    plain.pop("soft", None)
    return plain


def find_differences(recorded, current, path="$"):
    """Return each place where `current` lacks a recorded key or value. New keys are allowed."""
    if isinstance(recorded, dict) and isinstance(current, dict):
        missing = [f"{path}.{key} is missing" for key in recorded if key not in current]
        pairs = [(key, recorded[key], current[key]) for key in recorded if key in current]
    elif isinstance(recorded, list) and isinstance(current, list) and len(recorded) == len(current):
        missing, pairs = [], zip(range(len(recorded)), recorded, current, strict=True)
    else:
        return [] if recorded == current else [f"{path} was {recorded!r}, is {current!r}"]
    return missing + [
        difference
        for key, old, new in pairs
        for difference in find_differences(old, new, f"{path}.{key}")
    ]
