"""Computes π with MPI: each rank integrates a part of 4 / (1 + x²) from 0 to 1."""

import os

from mpi4py import MPI

STEPS = 100_000

world = MPI.COMM_WORLD
points = ((step + 0.5) / STEPS for step in range(world.rank, STEPS, world.size))
pi = world.reduce(sum(4 / (1 + x * x) for x in points) / STEPS)
agents = world.gather(os.environ["QUORATE_AGENT_ID"])
if world.rank == 0:
    print(f"pi is {pi:.8f} (ranks: {world.size}, agents: {len(set(agents))})")
