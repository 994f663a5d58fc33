"""Recover from a permanent loss of quorum by starting a new cluster from one member's directory."""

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
class DirectorySummary:
    """A summary of a member's data directory."""

    name: str
    cluster: str
    cluster_id: str
    term: int
    last: int
    last_term: int
    committed: int  # As known to this member. Any later entry may also have been committed.
    snapshot: int
    configuration: Configuration
    is_amnesiac: bool  # The member was still catching up, so it may lack entries that others had.


def inspect(directory: str) -> DirectorySummary:
    """Summarize the data directory of a stopped member. Raises: Broken."""
    name, cluster = _identify(directory)
    store = Store(directory, name, cluster)
    try:
        return _summarize(store, name, cluster)
    finally:
        store.close()


def recover(directory: str, now_ns: int) -> DirectorySummary:
    """Make the directory's member the only voter of a cluster with a new id, and return a summary.

    All its entries count as committed. If the other members return, they belong to a different
    cluster, because entries that they committed without this member cannot be merged. The new id
    shows the first leader that the log's tail may be lost, so it skips the numbers already issued.
    Raises: Broken.
    """
    name, cluster = _identify(directory)
    store = Store(directory, name, cluster)
    try:
        before = _summarize(store, name, cluster)
        if not before.last:
            raise Broken(f"{directory} contains no entries: there is nothing to recover")
        cluster_id = generate_cluster_id()
        store.set_term(term_after(before.term, now_ns), "")
        for command in (bootstrap_command(cluster_id), configuration_command([name])):
            store.add(Entry(store.last + 1, store.term, command))
        store.set_member_state(MemberState(cluster_id))
        store.set_committed(store.last)
        store.write_all()
        return _summarize(store, name, cluster)
    finally:
        store.close()


def _identify(directory: str) -> tuple[str, str]:
    require_log(directory)
    LogDirectory(directory).release()
    with open_tables(directory) as (tables, txn):
        identity = tables.identity(txn)
    if identity is None:
        raise Broken(f"{directory} holds no log: its member was never started")
    return identity.name, identity.cluster


def _summarize(store: Store, name: str, cluster: str) -> DirectorySummary:
    member_state, last_term = store.member_state, store.term_at(store.last)
    assert last_term is not None
    # After a restore or recovery, the log continues in a much later term. A member whose last entry
    # predates that term is either still catching up, or was itself restored and has not started.
    is_partial = (
        store.term - last_term > ELECTIONS_MAX and member_state.recovery_index != RECOVERY_PENDING
    )
    return DirectorySummary(
        name=name,
        cluster=cluster,
        cluster_id=member_state.cluster_id,
        term=store.term,
        last=store.last,
        last_term=last_term,
        committed=store.committed,
        snapshot=store.snapshot.index,
        configuration=membership_of(store).newest,
        is_amnesiac=bool(member_state.recovery_term) or not store.last or is_partial,
    )


def membership_of(store: Store) -> Membership:
    """Return the history of membership configurations in a store."""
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
