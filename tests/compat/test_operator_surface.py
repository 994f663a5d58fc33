"""Every command, flag, setting, metric, alert, route and schema field of each release stays."""

import tomllib

import pytest

from . import releases_with
from .surface.commands import describe_commands, describe_entry_points, load_programs
from .surface.environment import describe_environment
from .surface.manifest import find_missing, read_manifest
from .surface.monitoring import describe_alerts, describe_metrics
from .surface.routes import describe_routes
from .surface.schemas import describe_schemas
from .surface.settings import parse_settings

# This schema is the standalone log's private storage format. No other schema imports it and no
# client compiles it, so its fields must stay but its path may change.
MOVED_SCHEMAS = {"rlog/alone/events.capnp": "rlog/standalone/events.capnp"}


@pytest.fixture(scope="module")
def roots(release):
    return tomllib.loads((release / "roots.toml").read_text())


@pytest.fixture(scope="module")
def programs(roots):
    """The current parsers, reached through the console script that the release installed."""
    return load_programs(roots["script"])


def read_surface(release, name):
    return read_manifest(release / "surface" / f"{name}.txt")


def required_parameters(items):
    names = (item.removeprefix("required=") for item in items if item.startswith("required="))
    return [set(each.split("|")) for each in names]


def test_commands_keep_their_flags_and_arguments(release, programs):
    recorded = {
        command: [item for item in items if not item.startswith("required=")]
        for command, items in read_surface(release, "commands").items()
    }
    assert find_missing(recorded, describe_commands(programs)) == []


def test_commands_require_nothing_new(release, programs):
    current = describe_commands(programs)
    for command, items in read_surface(release, "commands").items():
        recorded = set().union(*required_parameters(items))
        for names in required_parameters(current.get(command, [])):
            assert names & recorded, f"`{command}` now requires {names}"


def test_python_m_entry_points_run_the_same_programs(release, roots, programs):
    current = describe_entry_points(roots["modules"], programs)
    assert find_missing(read_surface(release, "entry_points"), current) == []


def test_settings_keep_their_names_defaults_and_choices(release, programs, tmp_path):
    file = tmp_path / "settings.toml"

    def parse(daemon, text):
        file.write_text(text)
        return parse_settings(programs, daemon, ["--config", str(file)])

    for subject, (default, *choices) in read_surface(release, "settings").items():
        daemon, key = subject.split()
        parsed = parse(daemon, f"{key} = {default}")
        assert parsed is not None, f"{subject} is rejected"
        assert parsed == parse(daemon, ""), f"the default of {subject} is no longer {default}"
        for choice in choices:
            assert parse(daemon, f"{key} = {choice}") not in (None, parsed), f"{subject} = {choice}"


@pytest.mark.parametrize(
    ("name", "describe"),
    [
        ("metrics", describe_metrics),
        ("alerts", describe_alerts),
        ("environment", describe_environment),
    ],
)
def test_names_still_exist(release, name, describe):
    assert find_missing(read_surface(release, name), describe()) == []


@pytest.mark.parametrize(
    "directory", releases_with("surface/routes.txt"), ids=lambda path: path.name
)
def test_routes_keep_their_paths_and_methods(directory):
    assert find_missing(read_surface(directory, "routes"), describe_routes()) == []


def test_schemas_keep_their_paths_and_fields(release):
    recorded = {}
    for subject, items in read_surface(release, "schemas").items():
        path, space, name = subject.partition(" ")
        recorded[MOVED_SCHEMAS.get(path, path) + space + name] = items
    assert find_missing(recorded, describe_schemas()) == []


def test_missing_subjects_and_items_are_reported():
    recorded = {"kept": ["a", "b"], "removed": []}
    assert find_missing(recorded, {"kept": ["a", "c"], "added": []}) == ["kept: b", "removed"]
