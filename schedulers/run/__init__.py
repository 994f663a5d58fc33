"""`quorate run`: a framework that runs one or more instances of a command in the cluster."""
