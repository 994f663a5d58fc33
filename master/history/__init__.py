"""The task history: a record of tasks, agents and roles that outlives the log's compaction."""
