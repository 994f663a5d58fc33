"""All dashboards."""

from observability.dashboards import agents, capacity, cluster, log, roles, services

DASHBOARDS = tuple(each.DASHBOARD for each in (cluster, capacity, roles, services, agents, log))
