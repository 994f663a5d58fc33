"""Ids of clusters: which of them a log belongs to, and whether two may be the same.

An id is drawn at the founding. Restored members have the beginning of one, made from their backup;
who founds their cluster goes on from it. So each life of a backup is a cluster of its own, and a
member that was restored once more belongs to all that began as it does.
"""

UNFINISHED = "+"  # the end of an id to which the founding adds


def begin_id(digest: str) -> str:
    """Return the id of a cluster that is restored and not founded yet."""
    return f"{digest}{UNFINISHED}"


def is_founded(cluster_id: str) -> bool:
    """Whether this is the id of a cluster that has committed something as such."""
    return bool(cluster_id) and not cluster_id.endswith(UNFINISHED)


def is_other(ours: str, theirs: str) -> bool:
    """Whether two ids cannot be of one cluster; who has none yet may come to any."""
    if ours == theirs:
        return False
    begun, whole = sorted((ours, theirs), key=len)
    return is_founded(begun) or not whole.startswith(begun)
