"""The frameworks, tasks, agents and offers that the caller of a Mesos endpoint may see."""

import contextlib
import gc
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import cache

from master.core.acl.rights import ANY_RULE
from master.core.acl.visibility import is_shared, sees_framework, sees_whole_framework
from master.core.records import Agent, Framework, Task
from master.core.reservations.records import Reservation
from protocol.messages.operator import AgentView, ListOffers, OfferView
from protocol.messages.values import TaskState
from protocol.model.http_endpoint import find_http_endpoint
from protocol.model.ids import task_key
from quorate.cli.client import list_all
from quorate.gateway.call import Call, unless_slow
from quorate.gateway.mesos.translation.agents import AGENT_PROCESS, split_address
from quorate.gateway.mesos.translation.ids import is_executor_id

# Offers are not in the log. A listing omits them if the leader takes longer to list them. The wait
# is shorter in a large cluster, where the listing itself is slow.
OFFERS_WAIT_S, LARGE_OFFERS_WAIT_S = 3.0, 0.3
LARGE_AGENTS = 2000


@dataclass(slots=True)
class TaskLists:
    """Tasks in the groups that Mesos lists separately. An executor is natively a task."""

    active: list[Task] = field(default_factory=list)
    unreachable: list[Task] = field(default_factory=list)
    completed: list[Task] = field(default_factory=list)
    executors: list[Task] = field(default_factory=list)


class Listing:
    """A view of the mirror's state, which is valid until the caller's next `await`."""

    def __init__(
        self,
        call: Call,
        offers: Iterable[OfferView] = (),
        reports: dict[str, AgentView] | None = None,
    ) -> None:
        self.state, self.rights = call.gateway.mirror.state, call.rights
        self.sees = cache(self.rights.sees)
        self.offers_by_framework: dict[str, list[OfferView]] = {}
        self.offers_by_agent: dict[str, list[OfferView]] = {}
        self._file, self._reports = call.gateway.file_principals, reports or {}
        for offer in offers:
            self.offers_by_framework.setdefault(offer.framework_id, []).append(offer)
            if not offer.rival_of:  # A shared offer counts once.
                self.offers_by_agent.setdefault(offer.agent_id, []).append(offer)

    @classmethod
    async def current(cls, call: Call, *, has_offers: bool = True) -> "Listing":
        """Return a view that has every committed change. Raises: HttpError, Unavailable."""
        await call.gateway.mirror.catch_up()
        call.require(ANY_RULE.action, ANY_RULE.role)
        if not has_offers:
            return cls(call)
        leader = await call.gateway.connections.leader(call.principal)
        is_large = len(call.gateway.mirror.state.agents) >= LARGE_AGENTS
        wait_s = LARGE_OFFERS_WAIT_S if is_large else OFFERS_WAIT_S
        offers = await unless_slow(list_all(leader, ListOffers()), wait_s)
        return cls(call, offers or (), await call.gateway.agent_reports.current())

    def frameworks(self, only: str = "") -> list[Framework]:
        """Return the frameworks, removed ones included. `only` selects one by its id."""
        named = (each for each in self.state.frameworks.values() if only in ("", each.id))
        return list(filter(self.sees_framework, named))

    def sees_framework(self, framework: Framework) -> bool:
        is_public = self.rights.sees_all or is_shared(self.state, framework, self._file)
        return is_public or sees_framework(self.rights, framework)

    def roles_of(self, framework: Framework) -> tuple[str, ...]:
        if sees_whole_framework(self.rights, framework):
            return framework.roles
        return tuple(filter(self.sees, framework.roles))

    def tasks_of(self, framework: Framework) -> TaskLists:
        lists, tasks = TaskLists(), self.state.tasks
        live = (tasks[task_key(framework.id, task_id)] for task_id in framework.tasks)
        for task in (*framework.history.values(), *live):
            if not self.sees(task.role):
                continue
            if is_executor(task):
                if not task.ended_ns:
                    lists.executors.append(task)
            elif task.ended_ns:
                lists.completed.append(task)
            elif task.status.state is TaskState.UNREACHABLE:
                lists.unreachable.append(task)
            else:
                lists.active.append(task)
        return lists

    def agents(self, only: str = "") -> Iterator[Agent]:
        """Yield the agents, without unreachable ones, as Mesos does."""
        for agent in self.state.agents.values():
            if not agent.is_unreachable and only in ("", agent.id):
                yield agent

    def is_connected(self, agent: Agent) -> bool:
        report = self._reports.get(agent.id)
        return report is None or report.state != "disconnected"

    def reservations_of(self, agent: Agent) -> list[Reservation]:
        return [each for each in agent.reservations.values() if self.sees(each.role)]


@contextlib.contextmanager
def without_collections() -> Iterator[None]:
    """Pause the garbage collector, which would repeatedly scan a large listing as it grows."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def is_executor(task: Task) -> bool:
    """The id identifies an executor whose description was abridged for the history."""
    return task.description.execution.is_executor or is_executor_id(task.task_id)


def http_address_of(agent: Agent) -> tuple[str, int]:
    """Return the host and the port of an agent's gateway."""
    return split_address(find_http_endpoint(agent.isolation, agent.address)[1])


def pid_of(agent: Agent) -> str:
    return f"{AGENT_PROCESS}@{find_http_endpoint(agent.isolation, agent.address)[1]}"
