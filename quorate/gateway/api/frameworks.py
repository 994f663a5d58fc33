"""List frameworks, each with only the roles, tasks and resources that the caller may see."""

from collections import Counter
from functools import partial

from master.core.acl.visibility import is_shared, sees_framework
from master.core.records import Framework
from master.core.state import State, charge
from master.core.views.listings import framework_state
from protocol.model.ids import FrameworkId
from protocol.resources import Resources
from quorate.cli.output.json_views import plain_resources
from quorate.gateway.call import Call, Json
from schedulers.sdk.http.errors import HttpError


def visible_frameworks(call: Call, state: State) -> list[Framework]:
    return [each for each in state.frameworks.values() if _is_visible(call, each)]


def find_framework(call: Call, state: State, framework_id: str) -> Framework:
    """Raises: HttpError, with the same message for an unknown and a hidden framework."""
    framework = state.frameworks.get(FrameworkId(framework_id))
    if framework is None or not _is_visible(call, framework):
        raise HttpError(404, f"no framework {framework_id} is visible to you at this time")
    return framework


async def list_frameworks(call: Call) -> Json:
    is_all = call.choice("state", ("", "all")) == "all"
    state, matches = await call.state(), call.searcher()
    frameworks = [
        each
        for each in visible_frameworks(call, state)
        if (is_all or not each.is_removed) and matches(f"{each.name}\n{each.id}\n{each.principal}")
    ]
    frameworks.sort(key=lambda each: (each.is_removed, each.name))
    return call.page(frameworks, partial(_framework_json, call, _count_tasks(call, state)))


async def show_framework(call: Call) -> Json:
    state = await call.state()
    framework = find_framework(call, state, call.required("framework"))
    return _framework_json(call, _count_tasks(call, state), framework)


def _is_visible(call: Call, framework: Framework) -> bool:
    gateway = call.gateway
    return sees_framework(call.rights, framework) or is_shared(
        gateway.mirror.state, framework, gateway.file_principals
    )


def _count_tasks(call: Call, state: State) -> Counter[str]:
    counts: Counter[str] = Counter()
    for (framework_id, _, _), count in call.task_counts(state).items():
        counts[framework_id] += count
    return counts


def _framework_json(call: Call, tasks: Counter[str], framework: Framework) -> Json:
    allocated: dict[str, int] = {}
    for role, amounts in framework.allocated.items():
        if call.rights.sees(role):
            charge(allocated, amounts)
    return {
        "framework_id": framework.id,
        "name": framework.name,
        "state": framework_state(framework),
        "principal": framework.principal,
        "hostname": framework.hostname,
        "roles": [role for role in framework.roles if call.rights.sees(role)],
        "tasks": tasks[framework.id],
        "allocated": plain_resources(Resources(allocated)),
        "subscribed_ns": framework.subscribed_ns,
        "failover_timeout_ns": framework.failover_timeout_ns,
        "labels": {each.name: each.value for each in framework.labels},
        "web_url": framework.web_url,
        "capabilities": framework.capabilities,
    }
