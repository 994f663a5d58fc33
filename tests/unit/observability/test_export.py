"""`quorate monitoring export` writes files that Prometheus accepts, and loses no edits."""

from pathlib import Path

import pytest
import yaml

from quorate.cli.target import CommandError, MisuseError
from tests.support.certificates import Authority
from tests.support.monitoring import export, promtool


def jobs_of(directory):
    config = yaml.safe_load((directory / "prometheus/prometheus.yml").read_text())
    return {job["job_name"]: job for job in config["scrape_configs"]}


def test_the_masters_hosts_are_scraped_and_list_the_agents_and_schedulers(tmp_path):
    export(tmp_path, "--masters", "m1:7000,[::1]:7000")
    promtool("check", "config", tmp_path / "prometheus/prometheus.yml")
    jobs = jobs_of(tmp_path)
    assert jobs["quorate-master"]["static_configs"] == [{"targets": ["m1:9700", "[::1]:9700"]}]
    sources = [each["url"] for each in jobs["quorate-agent"]["http_sd_configs"]]
    assert sources == ["http://m1:9700/discovery/agents", "http://[::1]:9700/discovery/agents"]
    source = jobs["quorate-scheduler"]["http_sd_configs"][0]
    assert source["url"] == "http://m1:9700/discovery/schedulers"
    provider = yaml.safe_load(
        (tmp_path / "grafana/provisioning/dashboards/quorate.yml").read_text()
    )
    found = Path(provider["providers"][0]["options"]["path"]).glob("*.json")
    names = {"cluster", "capacity", "roles", "services", "agents", "log"}
    assert {each.stem for each in found} == names


def test_certificates_apply_to_scrapes_and_to_discovery(tmp_path):
    tls = Authority(tmp_path).issue("prometheus")
    flags = ("--tls-ca", tls.tls_ca, "--tls-cert", tls.tls_cert, "--tls-key", tls.tls_key)
    export(tmp_path, "--master-metrics", "m1:1", "--cluster", 'eu: "1" $x', *flags)
    promtool("check", "config", tmp_path / "prometheus/prometheus.yml")
    agents = jobs_of(tmp_path)["quorate-agent"]
    expected = {"ca_file": tls.tls_ca, "cert_file": tls.tls_cert, "key_file": tls.tls_key}
    assert agents["tls_config"] == agents["http_sd_configs"][0]["tls_config"] == expected
    assert agents["http_sd_configs"][0]["url"].startswith("https://")


def test_alerts_can_link_to_runbooks_that_are_published_elsewhere(tmp_path):
    export(tmp_path, "--master-metrics", "m1:1", "--runbook-url", "https://wiki.example/q?a=1")
    rules = (tmp_path / "prometheus/rules/workloads.yml").read_text()
    assert '"https://wiki.example/q?a=1#quorateoomkills"' in rules and "externalURL" not in rules
    assert 'id="quorateoomkills"' in (tmp_path / "prometheus/assets/runbooks.html").read_text()


def test_an_edited_file_is_replaced_only_with_force(tmp_path):
    for _ in range(2):
        export(tmp_path, "--master-metrics", "m1:1")
    edited = tmp_path / "grafana/dashboards/log.json"
    edited.write_text("{}")
    with pytest.raises(CommandError, match=r"log\.json exists with other content"):
        export(tmp_path, "--master-metrics", "m1:1")
    assert edited.read_text() == "{}"
    export(tmp_path, "--master-metrics", "m1:1", "--force")
    assert edited.read_text() != "{}"
    with pytest.raises(CommandError, match="Not a directory"):
        export(edited, "--master-metrics", "m1:1")


@pytest.mark.parametrize(
    ("flag", "value"),
    [
        ("--master-metrics", "m1"),
        ("--scheduler-metrics", ","),
        ("--cluster", "a\nb"),
        ("--prometheus", "ftp://host"),
        ("--runbook-url", 'http://host/"{{ x }}'),
        ("--tls-key", "key.pem"),
    ],
)
def test_a_bad_value_names_its_flag_and_writes_nothing(tmp_path, flag, value):
    with pytest.raises(MisuseError, match=flag):
        export(tmp_path, "--masters", "m1:7000", flag, value)
    assert not list(tmp_path.iterdir())
