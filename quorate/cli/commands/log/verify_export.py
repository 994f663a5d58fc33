"""Implementation of `quorate log verify` and `export`, which also work while the master runs."""

import json
import os
import sys
from itertools import islice
from typing import IO, Any

from protocol.errors import NewerLog, QuorateError
from protocol.support.private_files import open_private
from quorate.cli.commands.log.format import lines_of, plain
from quorate.cli.commands.log.log_types import log_type_of_archive
from quorate.cli.commands.log.replay import Replay, open_masters_log
from quorate.cli.output.progress import progress
from quorate.cli.target import CommandError
from rlog.storage.data_dir import DATA
from rlog.storage.integrity.lmdb_meta import check_headers
from rlog.storage.readonly import FINDINGS_MAX, LogSummary, ReadOnlyLog, open_readonly
from rlog.storage.tables import require_log

REMEDY = (
    "do not use this replica: stop its master, move the directory away, and restart the master "
    "with an empty directory while the others run; the leader then sends it the log"
)

UNREADABLE = 3  # The child's exit status if a newer release wrote the log.


def verify(directory: str) -> None:
    """Check the whole data directory, and print each problem and the remedy.

    The check runs in a child process, because reading a corrupt LMDB file can crash the reader.

    Raises: CommandError if there is a problem; the error of `require_log` if there is no log.
    """
    require_log(directory)
    sys.stdout.flush()
    child = os.fork()
    if child == 0:
        os._exit(_verify_here(directory))
    _, status = os.waitpid(child, 0)
    if os.WIFSIGNALED(status):
        number = os.WTERMSIG(status)
        raise CommandError(f"{directory}: reading it crashes (signal {number}); {REMEDY}")
    code = os.waitstatus_to_exitcode(status)
    if code == UNREADABLE:
        raise CommandError(f"{directory}: all checksums are valid, but the state could not be read")
    if code != 0:
        raise CommandError(f"{directory}: {REMEDY}")


def _verify_here(directory: str) -> int:
    try:
        return _count_findings(directory)
    except NewerLog as error:
        print(f"{directory}: {error}", flush=True)  # noqa: T201
        return UNREADABLE
    except (QuorateError, OSError) as error:
        print(error, flush=True)  # noqa: T201
        return 1
    except BaseException as error:
        print(f"{directory}: reading it failed: {error!r}", flush=True)  # noqa: T201
        return 1


def _count_findings(directory: str) -> int:
    findings = 0
    if found := check_headers(os.path.join(directory, DATA)):
        print(f"{directory}: {found}")  # noqa: T201
        return 1
    with open_readonly(directory) as archive:
        summary = archive.summary
        with progress("entries", summary.first, summary.last) as advance:
            for finding in islice(archive.check(advance), FINDINGS_MAX):
                print(f"{directory}: {finding}")  # noqa: T201
                findings += 1
        subject = "not replayed: not a master's log"
        if not findings and summary.is_replicated:
            with progress("states", summary.snapshot.index + 1, archive.committed) as on:
                replayed = Replay.of_archive(archive)
                replayed.run(archive.payloads(archive.committed), on)
            replayed.kind.check(replayed.state)
            digest = replayed.kind.digest(replayed.state)
            subject = f"state {digest[:12]} at entry {archive.committed}"
        print(f"{_describe(summary)}; {subject}; {findings or 'no'} findings", flush=True)  # noqa: T201
    return min(findings, 1)


def _describe(summary: LogSummary) -> str:
    identity, snapshot = summary.identity, summary.snapshot
    parts = [
        f"{identity.name} of cluster {identity.cluster!r}",
        f"{summary.entries} entries to {summary.last} (term {summary.position.term})",
        f"snapshot at {snapshot.index} of {snapshot.size} bytes"
        if snapshot.index
        else "no snapshot",
    ]
    return "; ".join(parts)


def export(directory: str, first: int, last: int, output: str, *, is_with_state: bool) -> None:
    """Write the log as JSON, one event per line.

    Raises: CommandError, QuorateError, OSError.
    """
    with open_masters_log(directory) as archive:
        summary, kind = archive.summary, log_type_of_archive(archive)
        first, last = max(first, summary.first), min(last or summary.last, summary.last)
        sink = sys.stdout
        if output != "-":
            sink = open(output, "w", encoding="utf-8", opener=open_private)  # noqa: SIM115
        try:
            write_line(sink, _plain_snapshot(archive, is_with_state=is_with_state))
            with progress("entries", first, last) as advance:
                for entry in archive.entries(first, last):
                    for line in lines_of(entry, archive.committed, kind):
                        write_line(sink, line)
                    advance(entry.index)
            sink.flush()
        finally:
            if sink is not sys.stdout:
                sink.close()


def write_line(sink: IO[str], line: dict[str, Any]) -> None:
    sink.write(json.dumps(line, separators=(",", ":"), ensure_ascii=False))
    sink.write("\n")


def _plain_snapshot(archive: ReadOnlyLog, *, is_with_state: bool) -> dict[str, Any]:
    summary = archive.summary
    snapshot = summary.snapshot
    line: dict[str, Any] = {
        "kind": "snapshot",
        "index": snapshot.index,
        "term": snapshot.term,
        "size_bytes": snapshot.size,
        "voters": list(snapshot.voters or summary.initial_voters),
        "name": summary.identity.name,
        "cluster": summary.identity.cluster,
    }
    if is_with_state and snapshot.index:
        replayed = Replay.of_archive(archive)
        names = replayed.kind.durable
        line["state"] = {name: plain(getattr(replayed.state, name)) for name in names}
    return line
