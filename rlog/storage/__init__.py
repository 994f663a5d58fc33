"""The durable store of one Raft member: LMDB tables, a write-ahead log and the disk writer."""
