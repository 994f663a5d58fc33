"""The agent's settings accept Mesos' resource forms, sizes and durations."""

import pytest

from agent.config import load_config
from agent.resource_settings import find_missing
from protocol.support.settings import ConfigError


def load(*settings):
    return load_config("", {"insecure": True}, settings)


def test_entry_with_a_role_adds_to_the_total_and_is_reserved():
    config = load(
        "resources=cpus:4;cpus(web):2;mem(*):512;ports(web):[80-80]", "reserved.db=cpus:1"
    )
    assert config.resources == "cpus:6;mem:512MiB;ports:[80-80]"
    assert config.reserved == {"db": "cpus:1", "web": "cpus:2;ports:[80-80]"}


def test_resources_are_read_from_a_mesos_json_file(tmp_path):
    path = tmp_path / "resources.json"
    path.write_text('[{"name": "cpus", "scalar": {"value": 2}, "reservations": [{"role": "web"}]}]')
    config = load(f"resources=file://{path}")
    assert (config.resources, config.reserved) == ("cpus:2", {"web": "cpus:2"})


def test_missing_cpus_or_memory_are_found():
    assert find_missing("cpus:4") == ["mem"]
    assert find_missing("cpu:4;memory:4096") == []


def test_settings_take_the_usual_spellings(monkeypatch):
    monkeypatch.setenv("HOME", "/home/ops")
    config = load(
        *("kill_grace_s=2m", "fetch_cache_bytes = 2G", "fetch_bytes_max=4096", "drain=yes"),
        *('masters=["a:1", "[::1]:2"]', "allow=path:/srv/my files, pinned", "work_dir=~/agent"),
    )
    assert (config.kill_grace_s, config.drain, config.work_dir) == (120, True, "/home/ops/agent")
    assert (config.fetch_cache_bytes, config.fetch_bytes_max) == (2 << 30, 4096)
    assert (config.masters, config.allow) == (("a:1", "[::1]:2"), ("path:/srv/my files", "pinned"))


@pytest.mark.parametrize(
    ("settings", "error"),
    [
        (["resources=ports:[1-9];ports(web):[9-10]"], "overlap"),
        (["resources=cpus(web):1", "reserved.web=cpus:1"], "only once"),
        (["masters=a:1 b:2"], "commas between addresses"),
        (["advertise=host:5051"], "set the port with `listen`"),
        (["work_dir=a\0b"], "NUL"),
    ],
)
def test_ambiguous_setting_is_refused(settings, error):
    with pytest.raises(ConfigError, match=error):
        load(*settings)


@pytest.mark.parametrize("key", ["kill_grace_s", "slack_margin", "fetch_cache_bytes", "pids_max"])
def test_numbers_in_a_file_are_finite_and_bounded(tmp_path, key):
    path = tmp_path / "agent.toml"
    for value in ("inf", "nan", '"nan"', 10**30, 10**400):
        path.write_text(f"insecure = true\n{key} = {value}\n")
        with pytest.raises(ConfigError, match=f"agent.toml: {key}: "):
            load_config(str(path))
