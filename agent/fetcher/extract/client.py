"""Runs the extraction of an untrusted archive in an unprivileged worker process."""

import errno
import json
import os
import select
import subprocess
import sys
from enum import StrEnum

import msgspec

from agent.fetcher.extract.archive import Owner
from agent.fetcher.extract.tar import BadArchive
from agent.fetcher.transfer import Transfer

COMMAND = (sys.executable, "-P", "-m", "agent.fetcher.extract.worker")
POLL_MS = 50  # Interval between checks for cancellation and free disk space.
ANSWER_BYTES_MAX = 4096


class Kind(StrEnum):
    """The worker's operation: extract an archive or an image layer, or find an image index."""

    TAR = "tar"
    ZIP = "zip"
    LAYER = "layer"
    LISTING = "listing"


class WorkerResult(msgspec.Struct, frozen=True):
    """The worker's result."""

    found: str = ""
    taken_bytes: int = 0
    error: str = ""
    errno: int = 0  # Nonzero for a system error, and 0 if the archive is invalid.


def unpack_in_worker(
    kind: Kind, archive: str, directory: str, transfer: Transfer, owner: Owner = None
) -> str:
    """Extract an archive into a directory. For `Kind.LISTING`, return the index file's name.

    Raises: BadArchive, OSError, FetchCancelled, DiskFull.
    """
    request = {
        "kind": kind,
        "archive": archive,
        "directory": directory,
        "bytes_max": transfer.bytes_max,
        "budget": (transfer.budget.disk_bytes, transfer.budget.taken_bytes),
        "owner": owner,
    }
    with (
        transfer.unpacking(),
        subprocess.Popen(COMMAND, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process,
    ):
        try:
            result = _call_worker(process, json.dumps(request), transfer)
        finally:
            process.kill()
    if result.errno in (errno.ENOSPC, errno.EDQUOT):
        transfer.check()  # Prefer DiskFull, which makes the provisioner free space and retry.
    if result.errno:
        raise OSError(result.errno, result.error)
    if result.error:
        raise BadArchive(result.error)
    transfer.budget.taken_bytes = result.taken_bytes
    return result.found


def _call_worker(
    process: subprocess.Popen[bytes], request: str, transfer: Transfer
) -> WorkerResult:
    assert process.stdin is not None
    assert process.stdout is not None
    # Stdin stays open. The worker exits at EOF, so it does not outlive the agent.
    os.write(process.stdin.fileno(), f"{request}\n".encode())
    answered = select.poll()
    answered.register(process.stdout, select.POLLIN)
    while not answered.poll(POLL_MS):
        transfer.check()
    output = os.read(process.stdout.fileno(), ANSWER_BYTES_MAX)
    try:
        return msgspec.json.decode(output, type=WorkerResult)
    except msgspec.DecodeError:
        return WorkerResult(error=f"the extraction worker exited with status {process.wait()}")
