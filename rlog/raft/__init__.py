"""Raft consensus for one member, without I/O or a clock.

`node.Raft` is the entry point. It is built as a chain of subclasses, one per file, each of which
adds one part of the protocol: `SyncObjAdapter`, `RaftBase`, `RaftElection`, `RaftFollower`,
`RaftLeader`, `RaftConfChange`, `Raft`. Only the adapter imports pysyncobj.
"""
