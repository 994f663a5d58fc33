"""The model's records of workloads and of their tasks.

Every definition carries a tag with its workload's number and its version. The model finds the tag
again in a launched task, so it does not depend on the schedulers' task ids or records.
"""

import math
import re
from dataclasses import dataclass, field
from typing import Literal

from protocol.messages.values import TaskReason, TaskState
from quorate.testing import SimulatedTask

# `serve` becomes ready, `hang` never does, and `crash` exits with 1. `work` exits with 0.
Behaviour = Literal["serve", "hang", "crash", "work"]
TAG = re.compile(r"workload-(\d+)-version-(\d+)")


@dataclass(frozen=True, slots=True)
class Version:
    """One definition of a workload's program."""

    number: int
    behaviour: Behaviour
    duration_s: float = 1.0  # until the task is ready or exits

    @property
    def is_bad(self) -> bool:
        return self.behaviour in ("hang", "crash")


@dataclass(eq=False, slots=True)
class Launch:
    """A task, as its agent sees it."""

    task: SimulatedTask
    workload_number: int
    version: Version
    ready_at: float = math.inf
    hidden_until: float = 0.0  # The masters cannot learn of its end before its host is back.

    @property
    def is_ready(self) -> bool:
        """Whether the task serves, and has not been told to stop."""
        task = self.task
        return self.ready_at < math.inf and task.is_running and task.kill_reason is None

    @property
    def has_succeeded(self) -> bool:
        return self.task.status.state == TaskState.FINISHED

    def was_lost_since(self, time: float) -> bool:
        """Return whether the cluster stopped the ready task, and reported that after `time`."""
        task = self.task
        if self.is_ready or self.ready_at == math.inf:
            return False
        is_own_act = task.kill_reason == TaskReason.KILLED_BY_FRAMEWORK
        return not is_own_act and max(task.ended_at or math.inf, self.hidden_until) >= time


@dataclass(eq=False)
class Workload:
    """The requests that a scheduler has acknowledged for one workload."""

    number: int
    name: str
    role: str
    names_role: bool  # False: the definition relies on the scheduler's default role.
    padding: str = ""  # A workload with padding exists only to fill the store.
    count: int = 1
    target: Version = Version(0, "serve")
    versions: list[Version] = field(default_factory=list)
    launches: list[Launch] = field(default_factory=list)
    is_removed: bool = False
    may_lose_volumes: bool = False  # Its owner has asked for their deletion.
    is_uncertain: bool = False  # A failover hid the result of a request.

    def __str__(self) -> str:
        return f"{self.name} (workload {self.number})"

    def new_version(self, behaviour: Behaviour, duration_s: float = 1.0) -> Version:
        self.versions.append(Version(len(self.versions), behaviour, duration_s))
        return self.versions[-1]

    def command(self, version: Version) -> str:
        return f"{version.behaviour} workload-{self.number}-version-{version.number}"

    def version_in(self, text: str) -> Version | None:
        """Return the version that a text names, if the tag is this workload's."""
        found = TAG.search(text)
        return self.versions[int(found[2])] if found and int(found[1]) == self.number else None

    @property
    def role_field(self) -> dict[str, str]:
        return {"role": self.role} if self.names_role else {}

    @property
    def environment(self) -> dict[str, str]:
        return {"PADDING": self.padding} if self.padding else {}

    @property
    def running(self) -> list[Launch]:
        return [each for each in self.launches if each.task.is_running]

    @property
    def ready(self) -> list[Launch]:
        return [each for each in self.launches if each.is_ready]

    @property
    def successes(self) -> int:
        return sum(each.has_succeeded for each in self.launches)

    def explain_difference(self) -> str:
        """Return how the tasks differ from `count` ready tasks of the target, or ""."""
        versions = sorted(each.version.number for each in self.running)
        if versions == [self.target.number] * self.count and len(self.ready) == self.count:
            return ""
        return (
            f"it should have {self.count} ready tasks of version {self.target.number}, "
            f"but has the versions {versions}, of which {len(self.ready)} are ready"
        )
