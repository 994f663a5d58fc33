"""The routes below `/api/`, by method and name."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from starlette.requests import Request

from quorate.gateway.api import (
    agents,
    capacity,
    frameworks,
    jobs,
    masters,
    overview,
    reservations,
    roles,
    sandboxes,
    schedulers,
    services,
    session,
    tasks,
    workloads,
)
from quorate.gateway.call import Call
from quorate.gateway.gateway import Gateway

Key = tuple[str, str]
Handler = Callable[[Call], Awaitable[Any]]

# These need no authentication.
LOGIN_ROUTES: Mapping[Key, Callable[[Gateway, Request], Awaitable[Any]]] = {
    ("POST", "login"): session.log_in,
    ("POST", "login/kerberos"): session.log_in_with_kerberos,
}
# These need no permission.
SESSION_ROUTES: Mapping[Key, Handler] = {
    ("GET", "session"): session.show_session,
    ("POST", "logout"): session.log_out,
}
ROUTES: Mapping[Key, Handler] = {
    ("GET", "overview"): overview.show_overview,
    ("GET", "topology"): agents.show_topology,
    ("GET", "agents"): agents.list_agents,
    ("GET", "drains"): agents.list_drains,
    ("GET", "agent"): agents.show_agent,
    ("POST", "agent/drain"): agents.drain_agent,
    ("POST", "agent/activate"): agents.activate_agent,
    ("GET", "roles"): roles.list_roles,
    ("GET", "role"): roles.show_role,
    ("GET", "explain"): roles.explain,
    ("GET", "frameworks"): frameworks.list_frameworks,
    ("GET", "framework"): frameworks.show_framework,
    ("GET", "tasks"): tasks.list_tasks,
    ("GET", "task"): tasks.show_task,
    ("POST", "task/kill"): tasks.kill_task,
    ("GET", "task/usage"): sandboxes.show_usage,
    ("GET", "task/files"): sandboxes.list_files,
    ("GET", "task/read"): sandboxes.read_file,
    ("GET", "task/download"): sandboxes.download_file,
    ("GET", "schedulers"): schedulers.list_schedulers,
    ("GET", "workloads"): schedulers.list_workloads,
    ("GET", "services"): services.list_services,
    ("GET", "deployments"): services.list_deployments,
    ("GET", "service"): services.show_service,
    **{("POST", f"service/{verb}"): services.change_service for verb in services.VERBS},
    ("GET", "all-workloads"): workloads.list_all_workloads,
    ("GET", "jobs"): jobs.list_jobs,
    ("GET", "job"): jobs.show_job,
    ("POST", "job/run"): jobs.run_job,
    ("POST", "job/kill"): jobs.kill_runs,
    ("GET", "reservations"): reservations.list_reservations,
    ("GET", "volumes"): reservations.list_volumes,
    ("GET", "bookings"): reservations.list_bookings,
    ("GET", "windows"): reservations.list_windows,
    ("GET", "masters"): masters.list_masters,
    ("GET", "events"): masters.list_events,
    **{("GET", f"capacity/{name}"): capacity.analyze_usage for name in capacity.HISTORY_DAYS},
    ("GET", "capacity/fit"): capacity.count_fitting,
    ("GET", "capacity/simulate"): capacity.simulate_change,
}
