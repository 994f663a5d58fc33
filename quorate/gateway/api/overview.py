"""The totals of the overview page."""

from collections import Counter
from heapq import nlargest

from master.core.views.listings import framework_state
from protocol.resources import Resources
from quorate.cli.output.json_views import plain_resources, plain_role
from quorate.gateway.aggregates import capacity_and_allocation
from quorate.gateway.api.agents import condition_of, reports_for
from quorate.gateway.api.frameworks import visible_frameworks
from quorate.gateway.api.roles import visible_roles
from quorate.gateway.api.tasks import FAILED, ended_tasks, task_json
from quorate.gateway.call import Call, Json

ROWS = 6


async def show_overview(call: Call) -> Json:
    reports = await reports_for(call)
    state = await call.state()
    capacity, allocated = capacity_and_allocation(state)
    tasks: Counter[str] = Counter()
    for (_, _, task_state), count in call.task_counts(state).items():
        tasks[task_state.name] += count
    roles = (view for view in visible_roles(call, state) if view.allocated.scalars)
    failures = (
        task
        for task in ended_tasks(state)
        if task.status.state in FAILED and call.rights.sees(task.role)
    )
    frameworks = (each for each in visible_frameworks(call, state) if not each.is_removed)
    until_ms = call.moment_ns // 1_000_000
    return {
        "is_partial": not call.rights.sees_all,
        "capacity": plain_resources(Resources(capacity)),
        "allocated": plain_resources(Resources(allocated)),
        "agents": Counter(condition_of(agent, reports) for agent in state.agents.values()),
        "tasks": tasks,
        "frameworks": Counter(map(framework_state, frameworks)),
        "roles": [
            plain_role(view)
            for view in nlargest(ROWS, roles, key=lambda view: view.dominant_share_millionths)
        ],
        "failures": [
            task_json(state, task)
            for task in nlargest(ROWS, failures, key=lambda task: task.ended_ns)
        ],
        "trend": [row for row in call.gateway.trend.samples if not until_ms or row[0] <= until_ms],
    }
