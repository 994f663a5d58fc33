"""The executor, which runs the processes of one task inside its container, as Thermos does.

It is the task's command, so it outlives the agent like any other task. To stay small, it imports
nothing of Quorate outside this package.
"""
