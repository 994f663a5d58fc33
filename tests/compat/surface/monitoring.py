"""Describes metrics (type and labels) and alert rules."""

import importlib
import re

from prometheus_client import CollectorRegistry

from .sources import ROOT, module_name


def describe_metrics():
    classes = _find_classes()
    constructors = {
        "agent": classes["AgentMetrics"],
        "master": lambda registry: classes["MasterMetrics"](
            registry, classes["ClusterTotals"], str
        ),
        "rlog": classes["LogMetrics"],
    }
    if "SchedulerMetrics" in classes:  # Release 0.1.0 has neither schedulers nor backups.
        constructors["scheduler"] = lambda registry: classes["SchedulerMetrics"](
            registry, "", tuple
        )
        backups = importlib.import_module("observability.metrics.backups")
        constructors["backups"] = lambda registry: backups.register_backup_metrics(registry, int)
    described = {}
    for daemon, construct in constructors.items():
        registry = CollectorRegistry()
        construct(registry)
        # A family without samples shows its label names only in these private attributes.
        for collector in registry._collector_to_names:
            for family in collector.collect():
                labels = getattr(family, "_labelnames", getattr(collector, "_labelnames", ()))
                suffix = "_total" if family.type == "counter" else ""
                items = [family.type, *(f"{{{label}}}" for label in labels)]
                described[f"{daemon} {family.name}{suffix}"] = items
    return described


def describe_alerts():
    return {
        str(path.relative_to(ROOT)): re.findall(r"- alert: (\w+)", path.read_text())
        for path in (ROOT / "observability/alerts").glob("*.yml")
    }


def _find_classes():
    """Return the classes of `observability` by name, because their modules differ by release."""
    classes = {}
    for path in (ROOT / "observability").rglob("*.py"):
        if re.search(r"^class (\w+Metrics|ClusterTotals)\b", path.read_text(), re.MULTILINE):
            classes |= vars(importlib.import_module(module_name(path)))
    return classes
