"""etcd's own client, clientv3 in Go, in a process of its own: etcd as its users reach it."""

import asyncio

from quorate.cli.dev.processes import end_with_parent
from tests.bench.etcd.interleave import Load, Seen
from tests.bench.measure import ROOT

PROGRAM = ROOT / ".venv/debian/usr/bin/clientv3"  # of `clientv3.go`; see the Makefile


class ClientV3:
    """Puts loads on one member, over so many connections in turn."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self._process = process

    @classmethod
    async def connect(cls, port: int, connections: int) -> "ClientV3":
        """Raises: OSError."""
        process = await asyncio.create_subprocess_exec(
            *(str(PROGRAM), f"127.0.0.1:{port}", str(connections)),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            preexec_fn=end_with_parent,
        )
        return cls(process)

    async def close(self) -> None:
        """End the process."""
        self._process.kill()
        await self._process.wait()

    def load(self, verb: str, value_bytes: int, events: int = 1) -> Load:
        """Return a load of `put`, `range` or `transaction`, the last of so many puts each."""

        async def run(outstanding: int, lasts_s: float) -> Seen:
            asked, answers = self._process.stdin, self._process.stdout
            assert asked is not None
            assert answers is not None
            asked.write(f"{verb} {outstanding} {lasts_s} {value_bytes} {events}\n".encode())
            count, *seconds = (await answers.readline()).split()  # none: it said why, and ended
            return Seen(int(count), *map(float, seconds))

        return run
