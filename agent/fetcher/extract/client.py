"""Unpacking: archives of strangers, taken apart by a process that can do nothing else."""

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
LOOK_MS = 50  # between two looks whether it shall go on, and there is room
ANSWER_BYTES_MAX = 4096


class Kind(StrEnum):
    """What is wanted of an archive: its files, a layer of an image, or a listing of images."""

    TAR = "tar"
    ZIP = "zip"
    LAYER = "layer"
    LISTING = "listing"


class Answer(msgspec.Struct, frozen=True):
    """What became of it."""

    found: str = ""
    taken_bytes: int = 0
    fault: str = ""
    errno: int = 0  # of a fault that is none of the archive


def unpack_apart(
    kind: Kind, archive: str, directory: str, transfer: Transfer, owner: Owner = None
) -> str:
    """Unpack an archive into a directory; return which listing it has, if that was asked for.

    Raises: BadArchive, OSError, Unwanted, NoRoom.
    """
    order = {
        "kind": kind,
        "archive": archive,
        "directory": directory,
        "bytes_max": transfer.bytes_max,
        "allowance": (transfer.allowance.disk_bytes, transfer.allowance.taken_bytes),
        "owner": owner,
    }
    with (
        transfer.unpacking(),
        subprocess.Popen(COMMAND, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process,
    ):
        try:
            answer = _ask(process, json.dumps(order), transfer)
        finally:
            process.kill()
    if answer.errno in (errno.ENOSPC, errno.EDQUOT):
        transfer.check()  # who keeps the disk from being full may know more, and make room
    if answer.errno:
        raise OSError(answer.errno, answer.fault)
    if answer.fault:
        raise BadArchive(answer.fault)
    transfer.allowance.taken_bytes = answer.taken_bytes
    return answer.found


def _ask(process: subprocess.Popen[bytes], order: str, transfer: Transfer) -> Answer:
    assert process.stdin is not None
    assert process.stdout is not None
    os.write(process.stdin.fileno(), f"{order}\n".encode())  # it stays open: who reads ends with us
    answered = select.poll()
    answered.register(process.stdout, select.POLLIN)
    while not answered.poll(LOOK_MS):
        transfer.check()
    said = os.read(process.stdout.fileno(), ANSWER_BYTES_MAX)
    try:
        return msgspec.json.decode(said, type=Answer)
    except msgspec.DecodeError:
        return Answer(fault=f"who unpacked it ended with {process.wait()}")
