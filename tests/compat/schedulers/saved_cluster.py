"""Saves a simulated cluster with one master, and continues it in a later simulation."""

import shutil
from pathlib import Path

import msgspec

from protocol.messages.agent import Launch
from protocol.messages.values import TaskDescription, TaskStatus, Volume
from quorate.testing import SimulatedTask, simulate

from .workloads import RESOURCES

DOWNTIME_S = 5


class Agent(msgspec.Struct):
    tasks: list[tuple[TaskDescription, TaskStatus]]
    volumes: list[Volume]


class Cluster(msgspec.Struct):
    now_s: float
    agents: list[Agent]


def save_cluster(cluster, directory):
    """Kill the master, and write its data and the agents' state into the directory."""
    assert not any(task.unacknowledged for task in cluster.launches)
    agents = [
        Agent([(task.description, task.status) for task in each.tasks], [*each.volumes.values()])
        for each in cluster.agents
    ]
    cluster.kill("m1")
    shutil.copytree(Path(cluster._directory, "m1"), directory / "master")
    content = msgspec.msgpack.encode(Cluster(cluster.now(), agents))
    (directory / "cluster.msgpack").write_bytes(content)


def continue_cluster(directory, scenario):
    """Run the scenario with the saved master, and with agents whose tasks have kept running."""
    saved = msgspec.msgpack.decode((directory / "cluster.msgpack").read_bytes(), type=Cluster)

    async def restore(cluster):
        cluster.kill("m1")
        shutil.rmtree(Path(cluster._directory, "m1"))
        shutil.copytree(directory / "master", Path(cluster._directory, "m1"))
        cluster.start_master("m1")
        for each in saved.agents:
            agent = cluster.add_agent(RESOURCES)
            agent.volumes |= {volume.id: volume for volume in each.volumes}
            for description, status in each.tasks:
                launch = Launch(status.launch, status.framework_id, description=description)
                task = agent._tasks[status.launch] = SimulatedTask(agent, launch)
                task.status = status
                agent._launched.add(status.launch)
        await cluster.until(lambda: all(each.is_registered for each in cluster.agents))
        return await scenario(cluster)

    return simulate(restore, agents=0, epoch_s=saved.now_s + DOWNTIME_S)
