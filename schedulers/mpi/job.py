"""The definition of an MPI job, and the resources that its ranks need."""

from dataclasses import dataclass, replace

from protocol.messages.values import TaskDescription
from protocol.resources import sum_resources
from schedulers.matching import Demand
from schedulers.task_options import Upload

RANKS_MAX = 10_000


@dataclass(frozen=True, slots=True)
class Program:
    """A command and the number of ranks that run it."""

    ranks: int
    command: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Node:
    """An agent's part of a job. One task runs all of its ranks."""

    task_id: str
    agent_id: str
    hostname: str
    address: str  # The agent's `host:port`.
    ranks: int

    @property
    def host(self) -> str:
        """The name or IP address at which other agents reach the agent."""
        return self.address.rpartition(":")[0].strip("[]")


@dataclass(frozen=True, slots=True)
class MpiJob:
    """An MPI job.

    - `template` has the name, environment, files and container of each node's task, and the
      limits of one rank.
    - `rank` has the resources and constraints of one rank.
    - `per_agent` is the number of ranks on each agent but the last. 0 uses the fewest agents.
    - `home` is the MPI installation, absolute or relative to the sandbox. Empty: search the PATH.
    - `directory` is the working directory. Unless `needs_directory`, an agent that lacks it uses
      the sandbox.
    - `options` are passed on to mpiexec.
    - `uploads` are the local files that must be added to `template` before the launch.
    """

    programs: tuple[Program, ...]
    template: TaskDescription
    rank: Demand
    per_agent: int = 0
    home: str = ""
    directory: str = "."
    needs_directory: bool = False
    is_tagged: bool = False
    options: tuple[str, ...] = ()
    uploads: tuple[Upload, ...] = ()

    @property
    def ranks(self) -> int:
        """The total number of ranks."""
        return sum(each.ranks for each in self.programs)

    def demands(self) -> list[Demand]:
        """Return the members of the gang. Each one is named after its number of ranks."""
        size = self.per_agent or 1
        count, rest = divmod(self.ranks, size)
        return [self._demand_of(size)] * count + ([self._demand_of(rest)] if rest else [])

    def _demand_of(self, ranks: int) -> Demand:
        resources = sum_resources([self.rank.resources] * ranks)
        return replace(self.rank, name=str(ranks), resources=resources)
