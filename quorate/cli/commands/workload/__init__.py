"""`quorate workload`, and the use of a workload's name in `logs`, `exec` and `explain`."""
