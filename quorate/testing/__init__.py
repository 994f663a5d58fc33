"""An in-memory cluster on virtual time, for testing frameworks."""

from quorate.testing.agent import SimulatedAgent, SimulatedTask
from quorate.testing.cluster import SimulatedCluster, SimulatedReplica, simulate

__all__ = ["SimulatedAgent", "SimulatedCluster", "SimulatedReplica", "SimulatedTask", "simulate"]
