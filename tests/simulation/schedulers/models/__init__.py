"""For each kind of workload: the actions of its users, and the results that they may expect."""
