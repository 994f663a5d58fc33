"""Each alert has a runbook, and promtool tests in which it fires."""

import re
import shutil
from pathlib import Path

import pytest
import yaml

from quorate.reference import cli
from tests.support.monitoring import promtool

RULES = Path(__file__).parents[3] / "observability/alerts"
CASES = sorted((Path(__file__).parent / "alerts").glob("*_test.yml"))
ALERTS = {
    rule["alert"]: rule
    for path in RULES.glob("*.yml")
    for group in yaml.safe_load(path.read_text())["groups"]
    for rule in group["rules"]
    if "alert" in rule
}


@pytest.mark.parametrize("cases", CASES, ids=lambda path: path.stem)
def test_alerts_fire_as_their_cases_say(tmp_path, cases):
    for path in (*RULES.glob("*.yml"), cases):
        shutil.copy(path, tmp_path)
    promtool("test", "rules", cases.name, cwd=tmp_path)


def test_every_alert_fires_in_some_case():
    fired = {
        check["alertname"]
        for path in CASES
        for case in yaml.safe_load(path.read_text())["tests"]
        for check in case["alert_rule_test"]
        if check["exp_alerts"]
    }
    assert fired == set(ALERTS)


def test_every_alert_links_to_its_own_runbook():
    sections = re.findall(r"^## (\w+)$", (RULES / "runbooks.md").read_text(), re.MULTILINE)
    assert sorted(sections) == sorted(ALERTS)
    for name, rule in ALERTS.items():
        assert rule["annotations"]["runbook_url"].endswith(f"runbooks.html#{name.lower()}")


def test_runbooks_and_alerts_name_commands_that_exist():
    text = "".join(path.read_text() for path in RULES.iterdir())
    reference = "\n".join(cli.render())
    for command in set(re.findall(r"`(quorate(?: [a-z]+)+)", text)):
        assert command in reference
