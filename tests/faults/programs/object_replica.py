"""One replica of pysyncobj's containers, which changes them until its input ends.

Arguments: `log` or `masters`, the addresses, the credentials file and the replica's name. It prints
the number of each finished round. After the first line of input it stops changing the objects and
prints `idle`. After the second it prints its state.
"""

import asyncio
import contextlib
import json
import sys

from pysyncobj.batteries import ReplCounter, ReplDict, ReplList, ReplQueue, ReplSet

from quorate import (
    Framework,
    ObjectReplica,
    ReplicationError,
    StateClient,
    connect,
    load_credentials,
)


@contextlib.asynccontextmanager
async def open_space(kind, addresses, credentials):
    if kind == "log":
        async with connect(addresses, credentials, deadline_s=60) as log:
            yield log.space("objects")
    else:
        framework = Framework("objects", addresses, credentials=load_credentials(credentials))
        async with StateClient(framework, "objects", deadline_s=60) as client:
            yield client


async def main(kind, addresses, credentials, name):
    rounds, order, pool, total, queue = (
        ReplDict(),
        ReplList(),
        ReplSet(),
        ReplCounter(),
        ReplQueue(),
    )
    objects = {"rounds": rounds, "order": order, "pool": pool, "total": total, "queue": queue}
    async with (
        open_space(kind, addresses, credentials) as client,
        ObjectReplica(client, "all", objects, snapshot_every=40) as replica,
    ):
        stop = asyncio.ensure_future(asyncio.to_thread(sys.stdin.readline))
        number = 0
        while not stop.done():
            number += 1
            order.append(f"{name}-{number}")
            pool.update({f"{name}-{number}-a", f"{name}-{number}-b"})
            pool.pop()
            queue.put(name)
            total.inc()
            with contextlib.suppress(ReplicationError):  # applied, but skipped by a snapshot
                await replica.call(rounds.set, name, number)
            print(number, flush=True)
        print("idle", flush=True)
        await asyncio.to_thread(sys.stdin.readline)
        await replica.sync()
        state = [rounds.rawData(), order.rawData(), sorted(pool.rawData()), total.get(), len(queue)]
        print(json.dumps(state), flush=True)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
