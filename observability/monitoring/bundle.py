"""Build the configuration of Prometheus and Grafana for one cluster."""

import json
import re
from dataclasses import dataclass
from importlib import resources
from pathlib import Path
from typing import Any

import yaml
from markdown_it import MarkdownIt

from observability.dashboards.catalog import DASHBOARDS
from observability.dashboards.grafana import to_json

RULE_FILES = ("recording.yml", "quorate.yml", "capacity.yml", "workloads.yml")
RUNBOOK_URL = "{{ $externalURL }}/user/runbooks.html"  # Prometheus serves it as a user asset.
DISCOVERY_PATH = "/discovery/agents"
SCHEDULERS_PATH = "/discovery/schedulers"
TIMEOUT_S = 10  # The daemons close a scrape's connection after this time.
PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="color-scheme" content="light dark">
<title>Quorate runbooks</title>
<style>
body {{ font: 16px/1.5 sans-serif; max-width: 48em; margin: auto; padding: 1em 1em 90vh; }}
</style>
{}</html>
"""


@dataclass(frozen=True, slots=True)
class Options:
    """The choices of one export. Addresses are those of metrics listeners, as `host:port`."""

    masters: tuple[str, ...]
    schedulers: tuple[str, ...] = ()
    cluster: str = "quorate"
    interval_s: int = 15
    prometheus_url: str = "http://localhost:9090"
    runbook_url: str = ""
    is_https: bool = False
    tls_ca: str = ""  # Without it, HTTPS accepts every certificate.
    tls_cert: str = ""
    tls_key: str = ""


def build_files(options: Options, directory: Path) -> dict[str, str]:
    """Return the content of each file by its path relative to the absolute `directory`."""
    files = {"prometheus/prometheus.yml": _to_yaml(_prometheus(options))}
    for name in RULE_FILES:
        rules = _read(name).replace(RUNBOOK_URL, options.runbook_url or RUNBOOK_URL)
        files[f"prometheus/rules/{name}"] = rules
    files["prometheus/assets/runbooks.html"] = _runbooks_page()
    files["grafana/provisioning/datasources/quorate.yml"] = _to_yaml(_data_source(options))
    files["grafana/provisioning/dashboards/quorate.yml"] = _to_yaml(_provider(directory))
    for each in DASHBOARDS:
        files[f"grafana/dashboards/{each.name}.json"] = json.dumps(to_json(each), indent=2) + "\n"
    return files


def _prometheus(options: Options) -> dict[str, Any]:
    scheme = "https" if options.is_https else "http"
    paths = {"ca_file": options.tls_ca, "cert_file": options.tls_cert, "key_file": options.tls_key}
    tls: dict[str, Any] = {key: path for key, path in paths.items() if path}
    if not options.tls_ca:
        tls["insecure_skip_verify"] = True
    security = {"tls_config": tls} if options.is_https else {}
    # A replacement would expand `$1`, and Prometheus escapes the sign by doubling it.
    label = {"target_label": "cluster", "replacement": options.cluster.replace("$", "$$")}

    def job(name: str, **targets: Any) -> dict[str, Any]:
        common = {"job_name": f"quorate-{name}", "scheme": scheme}
        return common | security | targets | {"relabel_configs": [label]}

    def sources(path: str) -> list[dict[str, Any]]:
        # Every master lists all targets, and Prometheus merges equal ones.
        common = {"refresh_interval": f"{2 * options.interval_s}s"} | security
        return [{"url": f"{scheme}://{each}{path}"} | common for each in options.masters]

    return {
        "global": {
            "scrape_interval": f"{options.interval_s}s",
            "scrape_timeout": f"{min(options.interval_s, TIMEOUT_S)}s",
            "evaluation_interval": f"{options.interval_s}s",
        },
        "rule_files": [f"rules/{name}" for name in RULE_FILES],
        "scrape_configs": [
            job("master", static_configs=[{"targets": list(options.masters)}]),
            job("agent", http_sd_configs=sources(DISCOVERY_PATH)),
            job(
                "scheduler",
                static_configs=[{"targets": list(options.schedulers)}],
                http_sd_configs=sources(SCHEDULERS_PATH),
            ),
        ],
    }


def _data_source(options: Options) -> dict[str, Any]:
    source = {
        "name": "Quorate",
        "uid": "quorate-prometheus",
        "type": "prometheus",
        "access": "proxy",
        "url": options.prometheus_url.replace("$", "$$"),  # Grafana expands variables.
        "jsonData": {"timeInterval": f"{options.interval_s}s"},
    }
    return {"apiVersion": 1, "datasources": [source]}


def _provider(directory: Path) -> dict[str, Any]:
    path = str(directory / "grafana/dashboards").replace("$", "$$")
    provider = {"name": "quorate", "folder": "Quorate", "type": "file", "options": {"path": path}}
    return {"apiVersion": 1, "providers": [provider]}


def _runbooks_page() -> str:
    body = MarkdownIt().render(_read("runbooks.md"))
    return PAGE.format(re.sub(r"<h2>(\w+)", lambda h: f'<h2 id="{h[1].lower()}">{h[1]}', body))


def _read(name: str) -> str:
    return (resources.files("observability") / "alerts" / name).read_text(encoding="utf-8")


class _Dumper(yaml.SafeDumper):
    """Writes a repeated value out again, so that each job can be copied by itself."""

    def ignore_aliases(self, data: Any) -> bool:
        return True


def _to_yaml(value: Any) -> str:
    return yaml.dump(value, Dumper=_Dumper, sort_keys=False, allow_unicode=True)
