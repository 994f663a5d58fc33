"""Restrict a query to the values of a dashboard's selectors."""

import re

from observability.dashboards.model import RANGE, RATE

_METRIC = re.compile(r"(?<![\w:\"])((?:\w+:)?(?:quorate|process)_[\w:]+|up)\b(?:\{([^}]*)\})?")
# The metrics that have the label of each selector, apart from `cluster`, which all of them have.
_SELECTORS = {
    "role": re.compile(
        r"quorate_(role_|workload_|service_(instances|failures)|cron_(jobs|runs|last_success)"
        r"|scheduler_storage_(used|limit))"
    ),
    "workload": re.compile(
        r"quorate_(workload_|service_(instances|failures)|cron_(runs_ended|last_success))"
    ),
    "rack": re.compile(r"quorate_agent_(?!capacity|allocated|used)"),
}


def selectors_of(expression: str) -> set[str]:
    """Return the selectors, apart from `cluster`, that restrict a query."""
    metrics = [found[1] for found in _METRIC.finditer(expression)]
    return {name for name, rule in _SELECTORS.items() if any(map(rule.search, metrics))}


def with_selectors(expression: str) -> str:
    """Return the query with Grafana's variables in each of its metrics and ranges."""

    def restrict(found: re.Match[str]) -> str:
        chosen = (
            f'{name}=~"${name}"' for name, rule in _SELECTORS.items() if rule.search(found[1])
        )
        matchers = ('cluster="$cluster"', *chosen, found[2])
        return f"{found[1]}{{{', '.join(filter(None, matchers))}}}"

    restricted = _METRIC.sub(restrict, expression)
    return restricted.replace(f"[{RATE}]", "[$__rate_interval]").replace(f"[{RANGE}]", "[$__range]")
