"""The dashboards have valid queries, over metrics that exist, and match Grafana's schema."""

import itertools
import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from observability.dashboards.cluster import cluster_dashboard
from observability.dashboards.selectors import with_selectors
from quorate.reference import metrics
from tests.support.monitoring import export, interpolate, promtool, queries_of, read_dashboards

ROOT = Path(__file__).parents[3]
NODE_MODULES = ROOT / ".venv/node/node_modules"
NAME = re.compile(r"(?<![\w:])(?:\w+:)?quorate_[a-z_]*[a-z](?::\w+)?\b")
# JSON has the values of an enumeration as text, which TypeScript accepts only after this mapping.
PREAMBLE = """
import * as schema from "@grafana/schema";
import * as timeseries from "@grafana/schema/dist/types/raw/composable/timeseries/panelcfg/x/types.gen";
import * as stat from "@grafana/schema/dist/types/raw/composable/stat/panelcfg/x/types.gen";
import * as bargauge from "@grafana/schema/dist/types/raw/composable/bargauge/panelcfg/x/types.gen";
type Json<T> = T extends string ? `${T}` : T extends object ? { [K in keyof T]: Json<T[K]> } : T;
"""  # noqa: E501


@pytest.fixture(scope="module")
def dashboards(tmp_path_factory):
    directory = tmp_path_factory.mktemp("export")
    export(directory, "--master-metrics", "m1:9700")
    return read_dashboards(directory)


@pytest.fixture(scope="module")
def labels():
    """The labels of each metric that a daemon exports or that a rule records."""
    rows = re.findall(
        r"^\| `(\w+)` \| (\w+) \|([^|]*)\|", "\n".join(metrics.render()), re.MULTILINE
    )
    known = {
        name + suffix: set(re.findall(r"\w+", listed))
        for name, kind, listed in rows
        for suffix in (("", "_bucket") if kind == "histogram" else ("",))
    }
    recorded = re.findall(
        r"record: (\S+).*? by \((.*?)\)",
        (ROOT / "observability/alerts/recording.yml").read_text(),
        re.DOTALL,
    )
    return known | {name: set(listed.split(", ")) for name, listed in recorded}


def test_dashboards_rules_and_the_manual_name_only_metrics_that_exist(dashboards, labels):
    paths = [*(ROOT / "observability/alerts").iterdir(), ROOT / "docs/operations/monitoring.md"]
    text = json.dumps(dashboards) + "".join(path.read_text() for path in paths)
    assert set(NAME.findall(text)) - set(labels) == set()


def test_selectors_restrict_exactly_the_metrics_that_have_their_label(dashboards, labels):
    for dashboard in dashboards.values():
        variables = {each["name"] for each in dashboard["templating"]["list"]}
        for _, _, expression in queries_of(dashboard):
            assert set(re.findall(r"\$([a-z]+)", expression)) <= variables
            for name in NAME.findall(expression):
                matchers = re.search(re.escape(name) + r"\{(.*?)\}", expression)[1]
                assert 'cluster="$cluster"' in matchers
                for label in ("role", "workload"):
                    assert (f'"${label}"' in matchers) == (label in labels[name]), (name, label)


def test_a_selector_joins_the_matchers_that_a_query_has():
    query = with_selectors('rate(quorate_role_cpu_seconds_total{a="up"}[5m]) / sum by (group) (up)')
    assert query == (
        'rate(quorate_role_cpu_seconds_total{cluster="$cluster", role=~"$role", a="up"}'
        '[$__rate_interval]) / sum by (group) (up{cluster="$cluster"})'
    )


def test_promtool_parses_every_query(dashboards, tmp_path):
    queries = itertools.chain(*map(queries_of, [*dashboards.values(), cluster_dashboard()]))
    rules = [{"record": f"q{n}", "expr": interpolate(each[2])} for n, each in enumerate(queries)]
    (tmp_path / "rules.json").write_text(json.dumps({"groups": [{"name": "q", "rules": rules}]}))
    promtool("check", "rules", tmp_path / "rules.json")


def test_one_leader_change_is_drawn_as_one(tmp_path):
    (query,) = (text for title, _, text in queries_of(cluster_dashboard()) if "Leader" in title)
    name = "quorate_log_leader_changes_total"
    series = [{"series": f'{name}{{instance="m{n}"}}', "values": "1x14 2x10"} for n in range(3)]
    check = {"expr": query, "eval_time": "20m", "exp_samples": [{"labels": "{}", "value": 1}]}
    case = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
    (tmp_path / "case.json").write_text(json.dumps({"tests": [case]}))
    promtool("test", "rules", tmp_path / "case.json")


def test_panels_have_unique_ids_and_do_not_overlap(dashboards):
    for dashboard in dashboards.values():
        panels = dashboard["panels"]
        assert len({each["id"] for each in panels}) == len(panels)
        cells = [
            (x, y)
            for place in (each["gridPos"] for each in panels)
            for x in range(place["x"], place["x"] + place["w"])
            for y in range(place["y"], place["y"] + place["h"])
        ]
        assert len(set(cells)) == len(cells) and max(cells)[0] == 23


def typed_parts(dashboard):
    """Yield each part with its type. A dashboard's type leaves the options of panels open."""
    yield "schema.Dashboard", dashboard
    for panel in dashboard["panels"]:
        yield "schema.RowPanel" if panel["type"] == "row" else "schema.Panel", panel
        if panel["type"] != "row":
            yield f"{panel['type']}.Options", panel["options"]
        if panel["type"] == "timeseries":
            yield "timeseries.FieldConfig", panel["fieldConfig"]["defaults"]["custom"]


@pytest.mark.long
def test_dashboards_match_the_types_of_grafana_schema(dashboards, tmp_path):
    if not (NODE_MODULES / "@grafana/schema").exists() or not shutil.which("node"):
        pytest.skip("@grafana/schema or Node.js is absent; `make test-all` installs them")
    parts = [
        part for each in (*dashboards.values(), cluster_dashboard()) for part in typed_parts(each)
    ]
    # These show that the check can fail: an unknown key, a wrong value and a missing key.
    options = next(value for kind, value in parts if kind == "stat.Options")
    wrong = [
        ("schema.Dashboard", dashboards["log"] | {"tittle": ""}),
        ("stat.Options", options | {"colorMode": "loud"}),
        ("timeseries.Options", {}),
    ]
    lines = [
        ("// @ts-expect-error\n" if index < len(wrong) else "")
        + f"const part{index}: Json<{kind}> = {json.dumps(value)};"
        for index, (kind, value) in enumerate([*wrong, *parts])
    ]
    (tmp_path / "check.ts").write_text(PREAMBLE + "\n".join(lines))
    (tmp_path / "node_modules").symlink_to(NODE_MODULES)
    flags = ("--noEmit", "--strict", "--skipLibCheck", "--target", "es2022", "--moduleResolution")
    command = ["node", NODE_MODULES / "typescript/bin/tsc", *flags, "node10", "check.ts"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout
