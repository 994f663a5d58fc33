"""A process that dies while it writes: its first transaction is on disk, and no other one."""

from typing import Any

from rlog.storage.lmdb_store import Store
from rlog.storage.log_buffer import WriteJob


class _Killed(BaseException):
    """Nothing that the process does about errors is done when it is killed."""


class _LastTransaction:
    """An LMDB environment that commits once more."""

    def __init__(self, env: Any) -> None:
        self._env, self._is_used = env, False

    def __getattr__(self, name: str) -> Any:
        return getattr(self._env, name)

    def begin(self, **how: Any) -> Any:
        if how.get("write"):
            if self._is_used:
                raise _Killed
            self._is_used = True
        return self._env.begin(**how)


def write_until_killed(store: Store, job: WriteJob) -> None:
    """Write a job as far as one transaction goes."""
    env = store._env
    store._env = _LastTransaction(env)
    try:
        store.write(job)
    except _Killed:
        return
    finally:
        store._env = env
