"""Log administration: backup, restore, recovery, compaction and membership."""
