"""Who is attached to a task never holds it up, and learns what that cost."""

import socket

from agent.containerizer.supervisor.console import ConsoleClient

CHUNK_BYTES = 10_007  # hardly one ends with a line
READ_BYTES = 150_001


def test_slow_onlooker_misses_some_but_no_line_is_joined_with_another() -> None:
    written = b"".join(b"%07d and so on\n" % number for number in range(100_000))
    ours, theirs = socket.socketpair()
    attached = ConsoleClient(ours, {1: ours})
    shown = b""
    for begin in range(0, len(written), CHUNK_BYTES):
        attached.write(1, written[begin : begin + CHUNK_BYTES])
        if begin % 20 == 0:
            shown += theirs.recv(READ_BYTES)
    ours.close()
    while content := theirs.recv(READ_BYTES):
        shown += content
    theirs.close()
    whole = set(written.splitlines())
    cut = [line for line in shown.splitlines() if line not in whole]
    assert len(cut) > 1
    assert all(line + b"\n" not in written and line in written for line in cut)
    ends = len(cut) - (not shown.endswith(b"\n"))
    assert attached.missed_bytes == len(written) - (len(shown) - ends)
