"""The limits of the files and folders that users upload to the masters."""

import hashlib

# Every master keeps all stored content in memory and in each snapshot.
UPLOAD_BYTES_MAX = 16 << 20
ENTRIES_MAX = 10_000  # In one folder. An agent copies each entry for every task.
CHUNK_BYTES = 256 << 10  # One chunk fits in a frame and in a log entry.
ALTERNATIVES = "let the task fetch large input from a URI, or read it from a shared folder"


def digest_of_content(content: bytes) -> str:
    """Return the digest that names stored content."""
    return f"sha256:{hashlib.sha256(content).hexdigest()}"
