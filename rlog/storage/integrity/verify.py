"""Verify a data directory in a child process before the daemon opens it.

LMDB trusts its pages, so reading a damaged or truncated file can crash the process. In a child,
such a crash becomes an error message for the operator.
"""

import faulthandler
import os
import signal
from collections.abc import Callable
from typing import NoReturn

from protocol.errors import Broken, CorruptLog, DamagedLog
from rlog.storage.integrity.lmdb_meta import check_headers
from rlog.storage.readonly import Finding, open_readonly

VERIFY_S_MAX = 300  # Damaged pages can form a cycle. Reading takes about one second per GiB.
TEXT_BYTES_MAX = 2000
# The signals that reading damaged pages can cause.
CRASHES = (signal.SIGSEGV, signal.SIGBUS, signal.SIGABRT)

Emit = Callable[[str], None]


def verify_directory(directory: str) -> None:
    """Read and verify the whole data file of a directory, if there is one.

    Raises: DamagedLog, which names the file and the damage; CorruptLog if the file may be intact
    but cannot be used.
    """
    path = os.path.join(directory, "data.mdb")
    if not os.path.isfile(path):
        return
    lines, status = run_in_child(lambda emit: _find(directory, emit))
    found = "".join(lines)
    if status == -signal.SIGALRM:
        raise CorruptLog(f"{path}: it cannot be read within {VERIFY_S_MAX} s")
    if -status in CRASHES:
        name = signal.Signals(-status).name
        raise DamagedLog(f"{path}: its pages are damaged: reading them causes {name}")
    if found.startswith("!"):
        raise DamagedLog(f"{path}: {found[1:]}")
    if found or status:
        raise CorruptLog(f"{path}: {found or 'it cannot be read'}")


def run_in_child(work: Callable[[Emit], None]) -> tuple[list[str], int]:
    """Run `work` in a forked child. Return the lines that it emitted and its exit code."""
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        _run_child(work, writing)
    os.close(writing)
    with open(reading, "rb") as pipe:
        lines = pipe.read().decode(errors="replace").splitlines()
    return lines, os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def _run_child(work: Callable[[Emit], None], pipe: int) -> NoReturn:
    status = 1
    try:
        faulthandler.disable()  # A crash is an expected result here.
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
        signal.alarm(VERIFY_S_MAX)
        work(lambda line: _write(pipe, line))
        status = 0
    finally:
        os._exit(status)


def _write(pipe: int, line: str) -> None:
    os.write(pipe, line.replace("\n", " ").encode()[:TEXT_BYTES_MAX] + b"\n")


def _find(directory: str, emit: Emit) -> None:
    """Emit the first problem found, with the prefix "!" if it is certainly damage."""
    try:
        if (found := check_headers(os.path.join(directory, "data.mdb"))) != "":
            emit(f"!{found}")
            return
        with open_readonly(directory) as archive:
            finding = next(archive.check(), Finding(""))
            emit(f"!{finding}" if finding.text and finding.is_damage else str(finding))
    except DamagedLog as error:
        emit("!" + str(error).removeprefix(f"{directory}: "))
    except Broken as error:
        emit(str(error).removeprefix(f"{directory}: "))
    except Exception as error:
        emit(f"it cannot be read: {error!r}")
