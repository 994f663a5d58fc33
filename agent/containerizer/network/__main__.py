"""Remove the bridge and nftables rules of a decommissioned agent, given its work directory."""

import asyncio
import os
import sys

from agent.containerizer.host_features import name_tree
from agent.containerizer.network.network import Network


async def remove(work_dir: str) -> None:
    """Recover the network with no containers and stop it, which removes all its kernel state."""
    network = Network(f"{work_dir}/network", name_tree(work_dir))
    await network.recover({})
    await network.stop()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: python -m agent.containerizer.network WORK_DIR")
    asyncio.run(remove(os.path.abspath(sys.argv[1])))
