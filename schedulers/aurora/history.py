"""Forget the jobs that have ended, after a time or when their role needs the room."""

from schedulers.aurora.jobs import Jobs
from schedulers.aurora.preemption import Preemptor
from schedulers.aurora.updates import Updates
from schedulers.sdk import Instances, Term

HISTORY_S = 2 * 86_400.0  # A job without active instances or a schedule is kept this long.


class History:
    """Deletes ended jobs, their updates, and the versions that nothing uses."""

    def __init__(
        self, term: Term, instances: Instances, jobs: Jobs, updates: Updates, preemptor: Preemptor
    ) -> None:
        self._term, self._instances, self._jobs = term, instances, jobs
        self._updates, self._preemptor = updates, preemptor

    def has_ended(self, key: str) -> bool:
        """Return whether a job is unknown, or has no active instance, schedule or update."""
        record = self._jobs.records.get(key)
        if (record and record.schedule) or key in self._updates.active:
            return False
        return all(each.goal == "stop" for each in self._instances.in_group(key))

    def trim(self) -> None:
        """Forget the jobs that ended long ago."""
        oldest = self._term.now() - HISTORY_S
        self._forget([key for ended_at, key in self._ended_jobs() if ended_at < oldest])

    def forget_if_moved(self, key: str) -> None:
        """Forget an ended job whose key now selects another role, which must not see its past."""
        if self._jobs.role_of(key) != self._jobs.role_if_new(key) and self.has_ended(key):
            self._forget([key])

    def require_room(self, role: str, added_bytes: int) -> None:
        """Forget the oldest ended jobs of a role until the bytes fit. Raises: StoreFullError."""
        store = self._term.store
        if added_bytes > max(0, store.free_bytes(role)):
            keys = [key for _, key in self._ended_jobs() if self._jobs.task_role_of(key) == role]
            # Each pass reads all jobs, so the batches double in size.
            count = 0
            while added_bytes > store.free_bytes(role):
                self._forget(keys[:count])
                if not keys:
                    break
                keys, count = keys[count:], max(1, 2 * count)
        store.require_room({role: added_bytes})

    def _ended_jobs(self) -> list[tuple[float, str]]:
        """Return the time of the end and the key of each ended job, oldest first."""
        found = []
        for key in filter(self.has_ended, self._jobs.records):
            launches = (each.last for each in self._instances.in_group(key))
            ends = (each.status.stamp_ns / 1e9 for each in launches if each and each.status)
            found.append((max([self._jobs.records[key].changed_at, *ends]), key))
        return sorted(found)

    def _forget(self, keys: list[str]) -> None:
        chosen, updates = set(keys), self._updates.records
        for update_id in [each.id for each in updates.values() if each.key in chosen]:
            del updates[update_id]
        for key in keys:
            self._jobs.forget(key)
        held = {each.version for each in self._preemptor.holds.values()}
        self._jobs.drop_unused_configs(self._updates.versions() | held)
