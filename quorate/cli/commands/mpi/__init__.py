"""The command `quorate mpirun`."""
