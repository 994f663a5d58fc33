"""The limits of the content that users upload to the masters, and the format of holds on it.

A hold keeps content that no task uses yet. It is the start of the content's digest, in the value of
one of `HOLD_KEYS` in any key-value space. A scheduler's holds thus last as long as its state.
"""

import hashlib

# Every master keeps all stored content in memory and in each snapshot.
UPLOAD_BYTES_MAX = 16 << 20
ENTRIES_MAX = 10_000  # In one folder. An agent copies each entry for every task.
CHUNK_BYTES = 256 << 10  # One chunk fits in a frame and in a log entry.
ALTERNATIVES = "let the task fetch large input from a URI, or read it from a shared folder"

HOLD_KEYS = tuple(f"content-holds/{each:x}" for each in range(16))  # A change rewrites only one.
FINGERPRINT_BYTES = 8  # A collision only keeps content for longer.


def digest_of_content(content: bytes) -> str:
    """Return the digest that names stored content."""
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def fingerprint_of(digest: str) -> bytes:
    """Return the part of a valid digest that a hold stores."""
    return bytes.fromhex(digest.partition(":")[2][: 2 * FINGERPRINT_BYTES])


def hold_key_of(fingerprint: bytes) -> str:
    """Return the key whose value lists this fingerprint."""
    return HOLD_KEYS[fingerprint[0] % len(HOLD_KEYS)]
