"""Run `quorate monitoring export` and promtool, and read the exported dashboards."""

import json
import subprocess

import pytest
from typer.testing import CliRunner

from quorate.cli.commands.monitoring import app
from tests.support.runtimes import find_program


def export(directory, *flags):
    """Run the command in this process, and return its output."""
    arguments = ["export", str(directory), *flags]
    result = CliRunner().invoke(app, arguments, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.output


def promtool(*arguments, cwd=None):
    """Run promtool, which must succeed."""
    if not (program := find_program("promtool")):
        pytest.skip("promtool is absent: it is part of Debian's package prometheus")
    command = [program, *map(str, arguments)]
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def read_dashboards(directory):
    """Return the JSON of each exported dashboard by its name."""
    paths = sorted((directory / "grafana/dashboards").glob("*.json"))
    return {path.stem: json.loads(path.read_text()) for path in paths}


def queries_of(dashboard):
    """Yield the panel's title, the legend and the expression of each query."""
    for panel in dashboard["panels"]:
        for target in panel.get("targets", ()):
            yield panel["title"], target["legendFormat"], target["expr"]


def interpolate(expression, **values):
    """Replace variables as Grafana does. A selector that is not given has the value All."""
    defaults = {"role": ".*", "workload": ".*", "rack": ".*", "cluster": "quorate"}
    for name, value in (defaults | {"__rate_interval": "1m", "__range": "1h"} | values).items():
        expression = expression.replace(f"${name}", value)
    assert "$" not in expression, expression
    return expression
