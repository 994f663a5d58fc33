"""The latest report of a managed system, and for how long its conditions have held."""

from collections.abc import Callable, Mapping, Sequence

from schedulers.elastic.adapters.adapter import NodeReport, Observation, Pending


class Observations:
    """Nothing here is stored, so a new leader measures all delays afresh.

    Durations end at the latest report. They stand still while the system does not answer.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self.reports: Mapping[str, NodeReport] = {}
        self.pending: Sequence[Pending] = ()
        self.is_current = False  # The latest poll succeeded.
        self.has_report = False
        self._now = now
        self._at = self._changed_at = now()
        self._has_work = False
        self._idle_since: dict[str, float] = {}
        self._absent_since: dict[str, float] = {}

    @property
    def starved_s(self) -> float:
        """How long work has been waiting."""
        return self._at - self._changed_at if self._has_work else 0

    @property
    def calm_s(self) -> float:
        """How long no work has been waiting."""
        return 0 if self._has_work else self._at - self._changed_at

    def idle_s(self, node: str) -> float:
        """Return how long a joined node has run nothing."""
        return self._at - self._idle_since.get(node, self._at)

    def absent_s(self, node: str) -> float:
        """Return how long a running node has been missing from the reports."""
        return self._at - self._absent_since.get(node, self._at)

    def add(self, observation: Observation, running: Sequence[str], *, has_work: bool) -> None:
        """Record a report. `has_work` says whether any of its waiting work can run."""
        now = self._at = self._now()
        if has_work != self._has_work:
            self._has_work, self._changed_at = has_work, now
        self.reports, self.pending, self.is_current = observation.nodes, observation.pending, True
        self.has_report = True
        idle = (name for name, report in self.reports.items() if not report.containers)
        self._idle_since = {name: self._idle_since.get(name, now) for name in idle}
        absent = (name for name in running if name not in self.reports)
        self._absent_since = {name: self._absent_since.get(name, now) for name in absent}
