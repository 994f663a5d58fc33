"""Requests the gang of an MPI job, and launches one task on each of its agents."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Protocol

from protocol.messages.framework import Offer
from protocol.messages.values import Console, TaskDescription, TaskStatus, Variable
from protocol.resources import Resources, sum_resources
from schedulers.driver import Driver, Scheduler
from schedulers.gangs import match_gang
from schedulers.matching import want_all
from schedulers.mpi.job import MpiJob, Node
from schedulers.mpi.scripts import default_variables, first_node_script, other_node_script
from schedulers.refusals import is_transient


class Listener(Protocol):
    """Receives the events of a job."""

    def changed(self, node: Node, status: TaskStatus) -> None:
        """A node's task has a new status."""

    def abort(self, text: str) -> None:
        """The job cannot start or continue."""


class MpiScheduler(Scheduler):
    """Launches a job once. `nodes` is empty until then, and the first node runs mpiexec."""

    def __init__(self, job: MpiJob, listener: Listener) -> None:
        self.nodes: list[Node] = []
        self._job, self._listener = job, listener
        self._demands = job.demands()
        self._launch_call = 0

    def subscribed(self, driver: Driver, tasks: Sequence[TaskStatus]) -> None:
        self._request(driver)
        for status in tasks:
            self.updated(driver, status)

    def offered(self, driver: Driver, offers: Sequence[Offer]) -> None:
        if self.nodes:
            driver.decline(offers)
            return
        placements = match_gang(offers, self._demands)
        if placements is None:
            return
        ranks = {key: sum(int(each.demand.name) for each in its) for key, its in placements.items()}
        ordered = sorted(offers, key=lambda offer: -ranks[offer.agent_id])
        name = self._job.template.name
        self.nodes = [
            Node(f"{name}-{n}", each.agent_id, each.hostname, each.address, ranks[each.agent_id])
            for n, each in enumerate(ordered)
        ]
        launches = {}
        for node in self.nodes:
            resources = sum_resources(each.resources for each in placements[node.agent_id])
            launches[node.agent_id] = [self._describe(node, resources)]
        self._launch_call = driver.accept_gang(offers, launches)

    def updated(self, driver: Driver, status: TaskStatus) -> None:
        for node in self.nodes:
            if node.task_id == status.task_id:
                self._listener.changed(node, status)

    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        if call == self._launch_call and is_transient(reason):
            self.nodes = []
            self._request(driver)
        elif call == self._launch_call or not self.nodes:
            self._listener.abort(f"the masters refused the job: {text} ({reason})")

    def failed(self, driver: Driver, reason: str, text: str) -> None:
        self._listener.abort(f"{text} ({reason})")

    def _request(self, driver: Driver) -> None:
        if self.nodes:
            driver.request(())
        else:
            driver.request_gang(want_all(self._demands), per_agent=1 if self._job.per_agent else 0)

    def _describe(self, node: Node, resources: Resources) -> TaskDescription:
        job, template = self._job, self._job.template
        is_first = node is self.nodes[0]
        script = first_node_script(job, self.nodes) if is_first else other_node_script(job)
        given = {each.name: each.value for each in template.environment}
        variables = default_variables(self.nodes) | given
        return replace(
            template,
            task_id=node.task_id,
            command=("/bin/sh", "-c", script, "mpirun"),
            resources=resources,
            limits=sum_resources([template.limits] * node.ranks),
            environment=tuple(Variable(*each) for each in variables.items()),
            container=replace(template.container, console=Console(has_input=True)),
        )
