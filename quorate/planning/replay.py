"""Replays a recorded workload on a model cluster, in virtual time.

A task arrives when its framework requested it. It starts when the allocator offers resources for
it, and then runs for as long as it did in the recording.
"""

import heapq
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from itertools import count

from master.core.records import Task
from master.core.settings import SECOND_NS
from master.history.records import AgentRecord, RoleRecord, TaskRecord
from protocol.resources import Resources
from quorate.planning.arrivals import Arrivals, requested_ns_of
from quorate.planning.history import History, RecordedTask
from quorate.planning.model import ModelCluster
from quorate.planning.scenario import Scenario
from quorate.planning.scheduler import ModelSchedulers, Unit, remote_agents, units_of

IDLE_NS_MAX = 3600 * SECOND_NS  # Longer than any hold or backoff after the last event.
DELAY_NS_MAX = SECOND_NS  # From a real allocation pass to the launch that it leads to.
DELAY_PART = 10  # A delay may lengthen or shorten a task by at most one tenth.


@dataclass(slots=True)
class Run:
    """The course of one task. The times are None if it never started or never ended."""

    task: RecordedTask
    requested_ns: int | None  # None if the task kept running from before the period.
    agent_id: str = ""
    sizes: list[tuple[int, Resources]] = field(default_factory=list)  # From the start on.
    started_ns: int | None = None
    ended_ns: int | None = None


@dataclass(slots=True)
class Timeline:
    """The tasks and the changes of agents of a recording or a replay."""

    runs: list[Run]
    agents: list[tuple[int, AgentRecord]]
    refused_resizes: int = 0


def recorded_timeline(history: History) -> Timeline:
    """Return the course that the tasks really took."""
    runs = []
    for task in history.tasks:
        record, since_ns = task.record, history.period.since_ns
        started_ns = max(record.launched_ns, since_ns)
        requested_ns = requested_ns_of(record) if record.launched_ns >= since_ns else None
        sizes = [(started_ns, record.resources), *task.resizes]
        runs.append(Run(task, requested_ns, record.agent_id, sizes, started_ns, task.ended_ns))
    return Timeline(runs, [(at, e) for at, e in history.changes if isinstance(e, AgentRecord)])


def replay(history: History, scenario: Scenario) -> Timeline:
    """Return the course that the tasks take under the scenario. Raises: PlanningError."""
    return _Replay(history, scenario).run()


class _Replay:
    def __init__(self, history: History, scenario: Scenario) -> None:
        self._history, self._scenario = history, scenario
        self._since_ns = history.period.since_ns
        self._model = ModelCluster(history.settings, self._since_ns)
        records = [each.record for each in history.tasks]
        remote = remote_agents(history.agents, history.settings)
        self._schedulers = ModelSchedulers(self._model, records, remote)
        self._runs = {each.record.launch: Run(each, None) for each in history.tasks}
        self._timeline = Timeline(list(self._runs.values()), [])
        self._events: list[tuple[int, int, Callable[[], None]]] = []
        self._order = count()
        self._preferred: list[str] = []
        # The changes of agents that wait until the replayed tasks there leave room for them.
        self._deferred: dict[str, AgentRecord] = {}

    def run(self) -> Timeline:
        self._load_cluster()
        self._at(self._since_ns, self._load_tasks)  # After the agents that existed at the start.
        model, events, last_ns = self._model, self._events, self._since_ns
        while True:
            due_ns = model.due_ns
            if events and (due_ns is None or events[0][0] <= due_ns):
                last_ns = model.state.now_ns = max(events[0][0], model.state.now_ns)
                while events and events[0][0] <= last_ns:
                    heapq.heappop(events)[2]()
                model.prefer(self._preferred)
                self._preferred.clear()
            elif due_ns is not None and (events or due_ns < last_ns + IDLE_NS_MAX):
                model.tick(due_ns)
            else:
                return self._timeline
            for record, task in self._schedulers.schedule():
                self._start(record, task)

    def _load_cluster(self) -> None:
        history, scenario = self._history, self._scenario
        roles = {role: RoleRecord(role) for role in scenario.roles}
        changes: list[tuple[int, AgentRecord | RoleRecord]]
        changes = [(self._since_ns, each) for each in roles.values()] + history.changes
        roles |= {each.role: each for _, each in changes if isinstance(each, RoleRecord)}
        self._model.check_quotas([scenario.change_role(each) for each in roles.values()])
        for at_ns, record in changes:
            if isinstance(record, RoleRecord):
                self._at(at_ns, partial(self._model.set_role, scenario.change_role(record)))
            elif not scenario.removes(record):
                self._timeline.agents.append((at_ns, record))
                self._at(at_ns, partial(self._set_agent, record))
        for record in scenario.new_agents(history.agents):
            self._timeline.agents.append((self._since_ns, record))
            self._set_agent(record)

    def _load_tasks(self) -> None:
        arrivals = Arrivals(self._history, self._scenario)
        for unit in units_of([each.record for each in self._history.tasks]):
            if unit[0].launched_ns >= self._since_ns:
                requested_ns, (at_ns, waiting) = requested_ns_of(unit[0]), arrivals.of(unit)
            else:
                requested_ns, at_ns, waiting = self._since_ns, self._since_ns, self._resume(unit)
            for record in waiting:
                self._runs[record.launch].requested_ns = requested_ns
            if waiting:
                self._at(at_ns, partial(self._submit, waiting))

    def _resume(self, unit: Unit) -> Unit:
        """Put running tasks on their agents, and return those whose agent is missing."""
        displaced = []
        for record in unit:
            if task := self._schedulers.place(record):
                self._start(record, task)
            else:
                displaced.append(record)
        return displaced

    def _at(self, at_ns: int, action: Callable[[], None]) -> None:
        heapq.heappush(self._events, (at_ns, next(self._order), action))

    def _submit(self, unit: Unit) -> None:
        """Queue a unit. If it was launched at once, its recorded agent wins a tie."""
        self._schedulers.submit(unit)
        if unit[0].waited_ns <= DELAY_NS_MAX:
            self._preferred.append(unit[0].agent_id)

    def _set_agent(self, record: AgentRecord) -> None:
        self._deferred.pop(record.agent_id, None)
        if not self._model.set_agent(record):
            self._deferred[record.agent_id] = record

    def _start(self, record: TaskRecord, task: Task) -> None:
        run, now_ns = self._runs[record.launch], self._model.state.now_ns
        run.agent_id, run.started_ns = task.agent_id, now_ns
        run.sizes.append((now_ns, record.resources))
        shift_ns = _shift_of(run.task, max(record.launched_ns, self._since_ns), now_ns)
        for at_ns, resources in run.task.resizes:
            self._at(at_ns + shift_ns, partial(self._resize, run, task, resources))
        if run.task.ended_ns is not None:
            self._at(run.task.ended_ns + shift_ns, partial(self._end, run, task))

    def _resize(self, run: Run, task: Task, resources: Resources) -> None:
        if self._model.resize(task, resources):
            run.sizes.append((self._model.state.now_ns, resources))
        else:
            self._timeline.refused_resizes += 1

    def _end(self, run: Run, task: Task) -> None:
        run.ended_ns = self._model.state.now_ns
        self._schedulers.finish(run.task.record, task)
        if task.agent_id in self._deferred:
            self._set_agent(self._deferred[task.agent_id])


def _shift_of(task: RecordedTask, recorded_ns: int, started_ns: int) -> int:
    """Return by how much a task's resizes and end move, given its recorded and replayed start.

    The model has no commit or network delays. A start within such a delay of the recorded one keeps
    the recorded end, since the differences would otherwise add up and reorder later events.
    """
    shift_ns = started_ns - recorded_ns
    run_ns = (task.ended_ns or 0) - recorded_ns
    return 0 if abs(shift_ns) <= min(DELAY_NS_MAX, run_ns // DELAY_PART) else shift_ns
