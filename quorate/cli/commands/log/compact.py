"""Implementation of `quorate log compact`, for running masters and for a stopped one."""

import os
import sys

from protocol.messages.operator import CompactLog, Failed, LogCompacted, MasterView
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import identify, query_all_masters, run
from quorate.cli.commands.log.replay import Replay, open_masters_log
from quorate.cli.output.progress import progress
from quorate.cli.output.tables import size
from quorate.cli.target import CommandError, Target
from rlog.admin.compact_offline import compact, rewrite
from rlog.storage.data_dir import DATA, LogDirectory

CONNECT_S_MAX = 10.0
RESPONSE_TIMEOUT_S = 610.0  # Longer than a master's own snapshot timeout.


def compact_masters(target: Target, address: str) -> None:
    """Compact the log of one master, or of all masters in sequence.

    Raises: CommandError if a master fails to compact.
    """
    run(_compact_masters(target, address))


async def _compact_masters(target: Target, address: str) -> None:
    views = [view for view in await query_all_masters(target) if view.is_reachable]
    chosen = [view for view in views if address in ("", view.address)]
    if not chosen:
        raise CommandError(f"no master responds at {address}" if address else "no master responds")
    failed = []
    with progress("masters", 1, len(chosen)) as advance:
        # Compact the leader last. It is the busiest, and followers may still need its entries.
        for done, view in enumerate(sorted(chosen, key=lambda view: view.role == "leader"), 1):
            answer = await _ask(target, view)
            if isinstance(answer, LogCompacted):
                sys.stdout.write(_describe(view.address, answer))
            else:
                sys.stdout.write(f"{view.address}: {answer}\n")
                failed.append(view.address)
            advance(done)
    if failed:
        raise CommandError(f"not compacted: {', '.join(failed)}")


async def _ask(target: Target, view: MasterView) -> LogCompacted | str:
    client = await OperatorClient.connect_agent(view.address, identify(target), CONNECT_S_MAX)
    try:
        answer = await client.ask(CompactLog(), RESPONSE_TIMEOUT_S)
    finally:
        await client.close()
    if isinstance(answer, Failed):
        return answer.text or answer.reason
    return (
        answer
        if isinstance(answer, LogCompacted)
        else f"unexpected response {type(answer).__name__}"
    )


def _describe(address: str, answer: LogCompacted) -> str:
    return (
        f"{address}: snapshot at {answer.index} of {size(answer.size_bytes)}; "
        f"{answer.dropped} entries dropped, {answer.kept} kept; "
        f"the file keeps its {size(answer.used_bytes)} for new entries "
        "(to shrink it, stop the master and use --data-dir)\n"
    )


def compact_directory(directory: str) -> None:
    """Shrink a stopped master's data file to the size of its content.

    The file is valid at every moment, so the command can be interrupted safely.

    Raises: QuorateError, CommandError, OSError.
    """
    LogDirectory(directory).release()
    path = os.path.join(directory, DATA)
    with open_masters_log(directory) as archive:
        summary = archive.summary
        index, before = summary.position.committed, os.stat(path).st_size
        with progress("entries", summary.snapshot.index + 1, index) as advance:
            replayed = Replay.of_archive(archive)
            replayed.run(archive.payloads(index), advance)
    content = replayed.dump()
    with progress("steps", 1, 2) as advance:
        dropped = compact(directory, summary, content)
        advance(1)
        rewrite(directory)
        advance(2)
    after = os.stat(path).st_size
    sys.stdout.write(
        f"{directory}: {size(before)} before, {size(after)} after; snapshot at {index} of "
        f"{size(len(content))}, {dropped} entries dropped, {summary.last - index} kept\n"
    )
