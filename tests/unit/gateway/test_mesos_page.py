"""The Mesos pages agree with the gateways' tables, the command line and the settings."""

import re
from pathlib import Path

import pytest

from agent.config import AgentConfig
from master.config import MasterConfig
from quorate.gateway.mesos import routes
from quorate.gateway.mesos.agent import operator_api as agent_api
from quorate.gateway.mesos.agent import routes as agent_routes
from quorate.gateway.mesos.router import unsupported
from quorate.gateway.mesos.scheduler import calls
from quorate.gateway.mesos.wire.schema import enum_names
from tests.unit.gateway.test_mesos_master import Master

PAGE = (Path(__file__).parents[3] / "docs/guide/mesos.md").read_text()
CALLS = (Path(__file__).parents[3] / "docs/reference/mesos-calls.md").read_text()


def row(name):
    """Return the supported and the unsupported names in a section of the page of calls."""
    section = CALLS.split(f"\n## {name}\n")[1].partition("\n## ")[0]
    return tuple(set(re.findall(r"`([^`]+)`", part)) for part in section.split("**Unsupported:**"))


def split(type_name, is_supported):
    names = set(enum_names(type_name)) - {"UNKNOWN"}
    supported = set(filter(is_supported, names))
    return supported, names - supported


def test_table_lists_the_calls_of_schedulers_and_agents():
    assert row("Scheduler calls") == split("scheduler.Call", calls.SUPPORTED_CALLS.__contains__)
    assert row("Executor calls") == split("executor.Call", lambda name: True)
    assert row("Agent calls") == split("agent.Call", agent_api.CALLS.__contains__)
    operations = split("Offer.Operation", lambda name: name not in calls.UNSUPPORTED_OPERATIONS)
    assert row("Offer operations") == operations


def test_table_lists_the_calls_that_a_master_answers(tmp_path):
    master = Master(tmp_path)

    def is_supported(name):
        # SUBSCRIBE would not end, so no call gets an acceptable media type.
        options = {"headers": {"accept": "text/html"}, "json": {"type": name}}
        return master.send("/api/v1", method="POST", **options).status_code != 501

    assert row("Master calls") == split("master.Call", is_supported)


@pytest.mark.parametrize(("name", "module"), [("Master", routes), ("Agent", agent_routes)])
def test_table_lists_the_endpoints(name, module):
    refusal = unsupported("", "").handler.__code__
    paths = {path for path in module.ROUTES if not path.startswith("/quorate/")}
    refused = {path for path in paths if module.ROUTES[path].handler.__code__ is refusal}
    assert row(f"{name} endpoints") == (paths - refused, refused)


@pytest.mark.parametrize(("name", "config"), [("master", MasterConfig), ("agent", AgentConfig)])
def test_flags_and_settings_exist(name, config):
    table = PAGE.partition(f"| Mesos {name} | Quorate {name} |")[2].partition("\n\n")[0]
    cells = " ".join(line.split("|")[2] for line in table.strip().splitlines())
    names = {each.lstrip("-").replace("-", "_") for each in re.findall(r"`([\w-]+)`", cells)}
    assert len(names) > 10
    assert names <= set(config.__struct_fields__)
