"""Turn a dashboard into Grafana's JSON."""

from typing import Any

from observability.dashboards.model import Dashboard, Panel
from observability.dashboards.selectors import selectors_of, with_selectors

Json = dict[str, Any]

SCHEMA_VERSION = 39
TAG = "quorate"
COLUMNS = 24
SOURCE = {"type": "prometheus", "uid": "${source}"}
VALUES = {
    "cluster": 'label_values(up{job="quorate-master"}, cluster)',
    "role": 'label_values(quorate_role_weight{cluster="$cluster"}, role)',
    "workload": (
        'label_values({__name__=~"quorate_(workload_tasks|service_instances|cron_runs_ended_total)",'
        ' cluster="$cluster", role=~"$role"}, workload)'
    ),
    "rack": 'label_values(quorate_agent_info{cluster="$cluster"}, rack)',
}
_LAST_VALUE = {"calcs": ["lastNotNull"], "fields": "", "values": False}
_LEGEND = {"calcs": [], "displayMode": "list", "placement": "bottom"}
OPTIONS: dict[str, Json] = {
    "timeseries": {
        "legend": _LEGEND | {"showLegend": True},
        "tooltip": {"mode": "multi", "sort": "desc"},
    },
    "stat": {
        "reduceOptions": _LAST_VALUE,
        "orientation": "auto",
        "colorMode": "none",
        "graphMode": "none",
        "justifyMode": "auto",
        "percentChangeColorMode": "standard",
        "showPercentChange": False,
        "textMode": "value",
        "wideLayout": True,
    },
    "bargauge": {
        "reduceOptions": _LAST_VALUE,
        "orientation": "horizontal",
        "legend": _LEGEND | {"showLegend": False},
        "displayMode": "basic",
        "maxVizHeight": 32,
        "minVizHeight": 16,
        "minVizWidth": 8,
        "namePlacement": "left",
        "showUnfilled": True,
        "sizing": "manual",
        "valueMode": "text",
    },
}


def to_json(dashboard: Dashboard, *, has_selectors: bool = True) -> Json:
    """Return the JSON that Grafana imports or provisions."""
    panels: list[Json] = []
    top = 0
    for row in dashboard.rows:
        place = {"h": 1, "w": COLUMNS, "x": 0, "y": top}
        heading = {"type": "row", "title": row.title, "collapsed": False, "panels": []}
        panels.append(heading | {"id": len(panels) + 1, "gridPos": place})
        are_stats = all(each.kind == "stat" for each in row.panels)
        per_line = len(row.panels) if are_stats else 3 if len(row.panels) % 3 == 0 else 2
        height, width = 4 if are_stats else 8, COLUMNS // per_line
        for index, panel in enumerate(row.panels):
            line, column = divmod(index, per_line)
            place = {"h": height, "w": width, "x": column * width, "y": top + 1 + line * height}
            content = _panel_json(panel, has_selectors=has_selectors)
            panels.append(content | {"id": len(panels) + 1, "gridPos": place})
        top = place["y"] + height
    source = {"name": "source", "label": "Data source", "type": "datasource", "query": "prometheus"}
    return {
        "title": dashboard.title,
        "uid": f"quorate-{dashboard.name}",
        "tags": [TAG],
        "schemaVersion": SCHEMA_VERSION,
        "timezone": "browser",
        "graphTooltip": 1,
        "refresh": "30s",
        "time": {"from": f"now-{dashboard.span}", "to": "now"},
        "links": [_links_json()],
        "templating": {"list": [source, *(_selectors_json(dashboard) if has_selectors else ())]},
        "panels": panels,
    }


def _panel_json(panel: Panel, *, has_selectors: bool) -> Json:
    is_graph = panel.kind == "timeseries"
    defaults: Json = {"unit": panel.unit, "min": 0, "color": {"mode": "palette-classic"}}
    if is_graph:
        defaults["custom"] = {"drawStyle": "line", "fillOpacity": 8, "showPoints": "never"}
    elif panel.unit == "percentunit":
        defaults["max"] = 1
    targets = [
        {
            "refId": chr(ord("A") + index),
            "datasource": SOURCE,
            "expr": with_selectors(expression) if has_selectors else expression,
            "legendFormat": legend,
            "range": is_graph,
            "instant": not is_graph,
        }
        for index, (expression, legend) in enumerate(panel.queries)
    ]
    return {
        "type": panel.kind,
        "title": panel.title,
        "description": panel.description,
        "datasource": SOURCE,
        "fieldConfig": {"defaults": defaults, "overrides": []},
        "options": OPTIONS[panel.kind],
        "targets": targets,
    }


def _selectors_json(dashboard: Dashboard) -> list[Json]:
    """Return the cluster selector, and the other selectors that restrict some panel."""
    used = {"cluster"}.union(
        *(selectors_of(text) for panel in dashboard.panels() for text, _ in panel.queries)
    )
    everything = {
        "multi": True,
        "includeAll": True,
        "allValue": ".*",
        "current": {"text": "All", "value": "$__all"},
    }
    return [
        {
            "name": name,
            "label": name.capitalize(),
            "type": "query",
            "datasource": SOURCE,
            "query": query,
            "refresh": 2,  # When the time range changes.
            "sort": 1,  # Alphabetical.
        }
        | ({} if name == "cluster" else everything)
        for name, query in VALUES.items()
        if name in used
    ]


def _links_json() -> Json:
    return {
        "type": "dashboards",
        "title": "Quorate",
        "tags": [TAG],
        "asDropdown": False,
        "includeVars": True,
        "keepTime": False,
        "targetBlank": False,
        "icon": "external link",
        "tooltip": "",
    }
