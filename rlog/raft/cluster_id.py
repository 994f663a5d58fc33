"""Cluster ids, which keep the members of different clusters apart.

An id is generated at bootstrap. Members that were restored from a backup start with an id prefix
derived from that backup, and their first leader completes it. Each restore therefore creates a
distinct cluster, and a member that is restored again is compatible with every cluster whose id has
its prefix.
"""

PREFIX_MARK = "+"  # Marks an id prefix, which the bootstrap completes.


def make_id_prefix(digest: str) -> str:
    """Return the id prefix of a restored cluster that has not been bootstrapped yet."""
    return f"{digest}{PREFIX_MARK}"


def is_bootstrapped(cluster_id: str) -> bool:
    """Whether the id is complete, which means that its cluster has committed an entry."""
    return bool(cluster_id) and not cluster_id.endswith(PREFIX_MARK)


def is_other(ours: str, theirs: str) -> bool:
    """Whether two ids must belong to different clusters. An empty id matches every cluster."""
    if ours == theirs:
        return False
    shorter, longer = sorted((ours, theirs), key=len)
    return is_bootstrapped(shorter) or not longer.startswith(shorter)
