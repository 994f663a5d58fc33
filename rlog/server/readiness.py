"""Decide whether a member of a replicated log is ready to serve."""

from rlog.replicated_log import ReplicatedLog

LAG_ENTRIES_MAX = 1000  # Under load, a healthy follower is always slightly behind.


def explain_unready(log: ReplicatedLog) -> str:
    """Return why the member is not ready, or "" if it has a leader and has caught up with it."""
    raft = log.raft
    if raft is None:
        return log.trouble or "the log is not open"
    if log.is_removed:
        return "this member was removed from the cluster"
    if not log.leader:
        return "there is no leader"
    if log.leader == log.name:
        return "" if log.is_leader else "this member is starting or ending its leadership"
    if log.leader not in log.reachable:
        return f"there is no connection to the leader, {log.leader}"
    members = log.configuration
    is_listed = log.name in (*members.voters, *members.learners)
    is_behind = not log.applied or raft.leader_last - log.applied > LAG_ENTRIES_MAX
    if raft.is_recovering or is_behind or not is_listed:
        return "this member is catching up with the leader"
    return ""
