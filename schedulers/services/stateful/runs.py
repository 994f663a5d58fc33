"""Run a command member by member. It runs at most once for each, and ends at the first failure."""

from collections.abc import Sequence

from msgspec.structs import replace

from schedulers.ends import TaskEnd, classify_end
from schedulers.sdk import Instances, Launch
from schedulers.services.roles import Roles
from schedulers.services.stateful.records import Result, Run, StatefulSet
from schedulers.services.stateful.rollout import MemberState
from schedulers.services.stateful.specs import command_spec, declare


def advance_run(
    stateful: StatefulSet,
    instances: Instances,
    roles: Roles,
    members: Sequence[MemberState],
    *,
    may_start: bool,
) -> StatefulSet:
    """Record the result of the running task, or start the next one, and return the new record."""
    run, name = stateful.run, stateful.command_instance
    if run is None or run.state != "running":
        return stateful
    if (instance := instances.get(name)) is not None:
        if instance.goal != "run" or not instance.is_finished or instance.last is None:
            return stateful
        instances.remove(name)
        return replace(stateful, run=_with_result(run, instance.last))
    index, definition = run.pending[0], stateful.definition
    address = stateful.members[index].address
    if may_start and members[index].is_ready and address is not None:
        command = next(each for each in definition.commands if each.name == run.name)
        spec = command_spec(definition, roles.implicit, command, run.arguments, address.agent_id)
        declare(instances, roles, name, spec, f"{stateful.group}:command")
    return stateful


def _with_result(run: Run, launch: Launch) -> Run:
    status, pending = launch.status, run.pending[1:]
    is_success = status is not None and classify_end(status) == TaskEnd.SUCCEEDED
    message = (status.message or status.state.name.lower()) if status else "the task was lost"
    result = Result(run.pending[0], launch.task_ids[0], is_success, message)
    run = replace(run, pending=pending, results=(*run.results, result))
    if not is_success:
        return replace(run, state="failed")
    return run if pending else replace(run, state="succeeded")
