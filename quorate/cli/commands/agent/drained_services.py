"""Find out what a drain does to the services and stateful sets on an agent."""

from collections.abc import Iterator
from dataclasses import dataclass

from protocol.messages.operator import FrameworkView, ListFrameworks, ListTasks, TaskView
from protocol.model.drain_rules import SERVICES, is_replaced_first
from protocol.model.task import is_ended
from protocol.support.text import count_of
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import list_all
from quorate.cli.target import CommandError, Target


@dataclass(frozen=True, slots=True)
class DrainedServices:
    """The tasks that one services scheduler has on the agent."""

    scheduler: FrameworkView
    movable: frozenset[str]
    with_volumes: frozenset[str]

    def warnings(self) -> Iterator[str]:
        """Yield the reasons for which instances are not replaced before they are killed."""
        if self.movable and self.scheduler.state != "connected":
            yield (
                f"the scheduler {self.scheduler.name} is not running; unless it returns, the "
                f"deadline kills {count_of(len(self.movable), 'service task')} without replacement"
            )
        if self.with_volumes:
            yield (
                f"the drain stops {count_of(len(self.with_volumes), 'service task')} with volumes, "
                "which can run only on this agent; `quorate agent undrain` ends that outage"
            )

    def broken_quorums(self, target: Target) -> list[str]:
        """Describe the stateful sets that the drain leaves without their quorum.

        Raises: CommandError if the scheduler does not answer.
        """
        if not self.with_volumes:
            return []
        if self.scheduler.state != "connected":
            raise CommandError(f"the scheduler {self.scheduler.name} is not running")
        from quorate.cli.commands.frameworks.client import SchedulerClient
        from quorate.cli.commands.frameworks.options import SchedulerTarget
        from quorate.cli.commands.stateful.paths import SETS

        cluster = (",".join(target.masters), target.credentials, target.is_insecure)
        client = SchedulerClient(SchedulerTarget("service", self.scheduler.name, "", *cluster))
        broken = []
        for each in client.get(SETS)["sets"]:
            ready = [one for one in each["members"] if one["state"] == "ready"]
            left = sum(self.with_volumes.isdisjoint(one["taskIds"]) for one in ready)
            if left < min(len(ready), each["quorum"]):
                broken.append(
                    f"the stateful set {each['id']} would have {count_of(left, 'ready member')}, "
                    f"and its quorum is {each['quorum']}"
                )
        return broken


async def find_services(client: OperatorClient, agent_id: str) -> list[DrainedServices]:
    """Return the visible services schedulers that have tasks on the agent. Raises: CommandError."""
    tasks: list[TaskView] = await list_all(client, ListTasks(agent_id=agent_id))
    frameworks: list[FrameworkView] = await list_all(client, ListFrameworks())
    found = []
    for framework in (each for each in frameworks if SERVICES in each.labels):
        own = {
            each.status.task_id: is_replaced_first(framework.labels, each.description)
            for each in tasks
            if each.status.framework_id == framework.framework_id
            and not is_ended(each.status.state)
        }
        movable = frozenset(task_id for task_id, moves in own.items() if moves)
        if own:
            found.append(DrainedServices(framework, movable, frozenset(own) - movable))
    return found
