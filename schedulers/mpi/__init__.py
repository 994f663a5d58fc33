"""The framework behind `quorate mpirun`, which runs one MPI job as a gang."""
