"""Derives the CPU and memory limits of a container from its task's resources."""

from agent.containerizer.interface import Amounts
from protocol.messages.values import TaskDescription
from protocol.resources import Resources

# A container without cpus gets this much. One without mem gets the minimum of every cgroup.
DEFAULT_CPUS_MILLI = 100
# An executor that uses the agent's runtime gets this much more memory, for the interpreter.
RUNTIME_BYTES = 64 << 20


def amounts_for(description: TaskDescription, resources: Resources) -> Amounts:
    """Return the amounts of a task that holds `resources`. An executor holds its tasks' too."""
    uses_runtime = description.execution.is_executor and description.container.has_runtime
    return Amounts(
        cpus_milli=resources.scalars.get("cpus", DEFAULT_CPUS_MILLI),
        memory_bytes=resources.scalars.get("mem", 0) + (RUNTIME_BYTES if uses_runtime else 0),
        cpus_limit_milli=description.limits.scalars.get("cpus", 0),
        memory_limit_bytes=description.limits.scalars.get("mem", 0),
    )
