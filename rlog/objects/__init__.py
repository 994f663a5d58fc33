"""Replicated Python objects: pysyncobj's programming model on a journal of the durable log."""

from rlog.objects.replica import ObjectReplica, ReplicationError

__all__ = ["ObjectReplica", "ReplicationError"]
