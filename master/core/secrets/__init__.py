"""The secrets of tasks, which the state holds only in encrypted form."""
