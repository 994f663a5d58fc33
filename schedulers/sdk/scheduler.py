"""The base class of schedulers that declare their instances and leave the rest to the SDK."""

from collections.abc import Iterable

from protocol.messages.values import Constraint, TaskDescription
from schedulers.sdk.backlog import Backlog
from schedulers.sdk.context import Term
from schedulers.sdk.drains import Drains
from schedulers.sdk.instance import Instance
from schedulers.sdk.instances import Instances
from schedulers.sdk.replica_sets import ReplicaSet, ReplicaSets
from schedulers.sdk.resizer import Resizer


class DeclarativeScheduler:
    """A scheduler that says which instances should exist. Run it with `run_replica`.

    A new object is made for each term as leader, after the stored state has been loaded and before
    the framework subscribes. Keep everything that must survive a failover in `store` tables.

    - `instances`, `replica_sets`: declare single instances, or sets with rolling updates.
    - `resizer`: changes the CPUs and the memory of a running instance.
    - `backlog`: replace it in the constructor to launch from a queue of your own.
    - `store`: your own durable tables. They are committed together with the instances.
    - `timers`, `now`: timers and the wall clock. Timers are not stored, so set them in `started`.
    - `agents`: the cached list of agents.

    The hooks run on the event loop and must not block. They see changes before those are durable,
    so use `store.after_commit` for anything that leaves the process. An exception in a hook,
    a timer or `run` ends `run_replica`. Nothing of its step is stored or sent, so the next leader
    gets the event again.
    """

    def __init__(self, term: Term) -> None:
        self.term = term
        self.store, self.timers, self.agents, self.now = (
            term.store,
            term.timers,
            term.agents,
            term.now,
        )
        self.backlog = Backlog()
        self.drains = Drains()
        self.instances = Instances(term)
        self.replica_sets = ReplicaSets(term, self.instances, self.drains)
        self.resizer = Resizer(term, self.instances)
        self.framework_id = ""  # Known after the first subscription.
        self.is_subscribed = False

    def started(self) -> None:
        """Called once per term, before the framework subscribes."""

    async def run(self) -> None:
        """Runs in the background from `started` until it returns or the term ends."""

    def instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        """Called for each change of an instance. None stands for an absent instance.

        A launch has ended if `after.last` is not `before.last`.
        """

    def replica_set_changed(self, before: ReplicaSet | None, after: ReplicaSet | None) -> None:
        """Called for each change of a replica set, such as the end of an update."""

    def roles_in_use(self) -> Iterable[str]:
        """Return the roles that have work. A replica that takes up roles gives up the others.

        Extend it if work can exist without an instance or a replica set, as a queued job does.
        """
        specs = {each.spec_id for each in self.instances.values() if not each.is_finished}
        return map(self.instances.role_of, specs | self.replica_sets.spec_ids())

    def framework_roles(self, role: str) -> tuple[str, ...]:
        """Return the roles to which the framework subscribes when it takes up `role`."""
        return (role,)

    def extra_constraints(self, instance: Instance) -> tuple[Constraint, ...]:
        """Return constraints that apply to a waiting instance now, in addition to its spec's.

        The result must be the same for all instances of one group and spec.
        """
        return ()

    def moves_on_drain(self, instance: Instance) -> bool:
        """Return whether the instance leaves a draining agent before the deadline."""
        return instance.home is None and instance.group in self.replica_sets

    def may_kill(self, instance: Instance) -> bool:
        """Return whether to kill a stopping launch now. If not, this is asked again each second."""
        return True

    def prepare_task(
        self, instance: Instance, index: int, task: TaskDescription
    ) -> TaskDescription:
        """Return the task to launch. Override it to use the ports in `instance.launch`."""
        return task
