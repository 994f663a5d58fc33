"""A log that lost its majority: what one directory still holds, and a new beginning from it."""

from dataclasses import dataclass

from protocol.errors import Broken
from rlog.admin.restore_term import ELECTIONS_MAX, term_after
from rlog.config import generate_cluster_id
from rlog.messages import Entry
from rlog.raft.membership import (
    CONFIGURATION,
    Configuration,
    Membership,
    bootstrap_command,
    configuration_command,
    kind_of,
)
from rlog.storage.data_dir import LogDirectory
from rlog.storage.lmdb_store import Store
from rlog.storage.rows import RECOVERY_PENDING, MemberState
from rlog.storage.tables import open_tables, require_log


@dataclass(frozen=True, slots=True)
class Holding:
    """What a directory holds."""

    name: str
    cluster: str
    cluster_id: str
    term: int
    last: int
    last_term: int
    committed: int  # as this member knew; more may have been, and all it holds may have been
    snapshot: int
    configuration: Configuration
    is_amnesiac: bool  # it was being filled: it may lack what others held


def inspect(directory: str) -> Holding:
    """Return what a directory holds that no process uses. Raises: Broken."""
    name, cluster = _identify(directory)
    store = Store(directory, name, cluster)
    try:
        return _hold(store, name, cluster)
    finally:
        store.close()


def recover(directory: str, now_ns: int) -> Holding:
    """Make the owner of a directory the only voter of a cluster with a new id; return the result.

    All it holds counts as committed. The others are of another cluster from now on, should they
    ever return: what they committed without this member could not be merged. What they numbered is
    not numbered again: the first leader sees by the new id that an end may be lost.

    Raises: Broken.
    """
    name, cluster = _identify(directory)
    store = Store(directory, name, cluster)
    try:
        before = _hold(store, name, cluster)
        if not before.last:
            raise Broken(f"{directory} holds no entries: there is nothing to recover")
        cluster_id = generate_cluster_id()
        store.set_term(term_after(before.term, now_ns), "")
        for command in (bootstrap_command(cluster_id), configuration_command([name])):
            store.add(Entry(store.last + 1, store.term, command))
        store.set_member_state(MemberState(cluster_id))
        store.set_committed(store.last)
        store.write_all()
        return _hold(store, name, cluster)
    finally:
        store.close()


def _identify(directory: str) -> tuple[str, str]:
    require_log(directory)
    LogDirectory(directory).release()
    with open_tables(directory) as (tables, txn):
        identity = tables.identity(txn)
    if identity is None:
        raise Broken(f"{directory} holds no log: it was never started")
    return identity.name, identity.cluster


def _hold(store: Store, name: str, cluster: str) -> Holding:
    standing, last_term = store.member_state, store.term_at(store.last)
    assert last_term is not None
    # Where its end was lost a log goes on in a far later term. Who is not there yet is being filled
    # or was restored itself and has not begun.
    is_partial = (
        store.term - last_term > ELECTIONS_MAX and standing.recovery_index != RECOVERY_PENDING
    )
    return Holding(
        name=name,
        cluster=cluster,
        cluster_id=standing.cluster_id,
        term=store.term,
        last=store.last,
        last_term=last_term,
        committed=store.committed,
        snapshot=store.snapshot.index,
        configuration=membership_of(store).newest,
        is_amnesiac=bool(standing.recovery_term) or not store.last or is_partial,
    )


def membership_of(store: Store) -> Membership:
    """Return all configurations that a store holds."""
    snapshot = store.snapshot
    known = Configuration(snapshot.configuration_index, snapshot.voters, snapshot.learners)
    membership = Membership(known if snapshot.index else Configuration(0, store.init_voters(())))
    index = max(store.first, snapshot.index + 1)
    while index <= store.last:
        entries = store.range(index, store.last + 1)
        for entry in entries:
            if kind_of(entry.command) == CONFIGURATION:
                membership.append(entry.index, entry.command)
        index += len(entries)
    return membership
