"""The recognition of kinds, and the local files and secrets of a definition."""

import copy
from pathlib import Path

import pytest

from quorate.cli.commands.frameworks import workload_kinds
from quorate.cli.commands.frameworks.definitions import parse_definition
from quorate.cli.commands.frameworks.loader import load_definition
from quorate.cli.commands.frameworks.problems import DefinitionError
from quorate.cli.commands.frameworks.task_inputs import pin_versions
from quorate.cli.commands.frameworks.workload_kinds import (
    BATCH,
    CRON,
    ELASTIC,
    SERVICE,
    STATEFUL,
    split_by_kind,
)
from schedulers.elastic.adapters.registry import ADAPTERS

EXAMPLES = Path(__file__).parents[3] / "examples"
FOLDERS = {"services": SERVICE, "stateful": STATEFUL, "jobs": CRON, "batch": BATCH}
VOLUME = "container: {volumes: [{persistent: {size: 1}}]}"


@pytest.fixture
def write(tmp_path):
    def write_file(text, name="a.yaml"):
        (tmp_path / name).write_text(text)
        return str(tmp_path / name)

    return write_file


@pytest.mark.parametrize(("folder", "kind"), [*FOLDERS.items(), ("elastic", ELASTIC)])
def test_examples_are_recognized_and_loaded_unchanged(folder, kind):
    for path in map(str, (EXAMPLES / folder).iterdir()):
        whole, parts = split_by_kind(parse_definition(path))
        assert (whole.problems, [each for each, _ in parts]) == ((), [kind]), path
        assert load_definition(None, path, kind).value == whole.value


def test_all_adapters_are_kinds():
    assert set(workload_kinds.ADAPTERS) == set(ADAPTERS)


def test_explicit_kind_wins_and_only_elastic_receives_it(write):
    text = "id: a\nkind: Stateful\n---\nkind: batch\njobs: [{name: b}]\n---\nkind: dask\nname: c\n"
    _, parts = split_by_kind(parse_definition(write(text)))
    assert [(kind, each.value, each.origins) for kind, each in parts] == [
        (STATEFUL, [{"id": "a"}], ("/(0)",)),
        (ELASTIC, {"kind": "dask", "name": "c"}, ("/(2)",)),
        (BATCH, [{"name": "b"}], ("/(1)/jobs(0)",)),
    ]


@pytest.mark.parametrize(
    ("text", "line", "expected"),
    [
        ("name: a\ncommand: b\n", 1, "the kind is not clear"),
        ("name: a\nkind: elastic\n", 2, "for an elastic cluster dask, gitlab"),
        (f"- {{id: a, quorum: 1}}\n- {{id: b, {VOLUME}}}\n", 2, "to service or stateful"),
        ("- {id: a, kind: stateful}\n- {id: /a}\n", 2, "/a is defined twice"),
        ("- {name: a, kind: dask}\n- {name: a, kind: yarn}\n", 2, "a is defined twice"),
        ("- {id: a}\n- 7\n", 2, "expected an object"),
    ],
)
def test_unclear_documents_are_refused(write, text, line, expected):
    (problem,) = split_by_kind(parse_definition(write(text)))[0].problems
    assert problem.line == line and expected in problem.text


def test_command_of_one_kind_accepts_only_its_own(write):
    assert load_definition(None, write("kind: cron\njobs: [{}]\n"), CRON).value == {"jobs": [{}]}
    for text in ("id: a\nkind: stateful\n", "jobs: [{}]\nkind: batch\n"):
        with pytest.raises(DefinitionError, match="line 2: kind: expected service; use `quorate"):
            load_definition(None, write(text), SERVICE)


def test_sources_are_relative_to_the_definition_in_groups_and_pods(write):
    write("$(var.kept)\n", "app.conf")
    text = """
        id: shop
        apps: [{files: &files [{source: app.conf, mode: "0600"}]}]
        pods: [{containers: [{files: *files}]}]
    """
    value = load_definition(None, write(text), SERVICE).value
    files = [{"path": "app.conf", "content": "$(var.kept)\n", "mode": "0600"}]
    assert value["apps"][0]["files"] == value["pods"][0]["containers"][0]["files"] == files


def test_versions_reach_every_reference_to_a_stored_secret():
    app = {"secrets": ["db", "local"], "env": {"A": {"secret": "db"}, "B": {"secret": "local"}}}
    pin_versions(app, {"db": 3})
    assert app == {
        "secrets": ["local"],
        "env": {"A": {"secret": "db", "secretVersion": 3}, "B": {"secret": "local"}},
        "files": [{"path": "secrets/db", "secret": "db", "secretVersion": 3}],
    }
    pod = {"secrets": {"a": {"source": "/db"}}, "containers": [{"env": {"A": {"secret": "a"}}}]}
    before = copy.deepcopy(pod)
    pin_versions(pod, {"a": 1})
    assert pod == before
    pin_versions(pod, {"db": 2})
    assert pod["containers"][0]["env"]["A"] == {"secret": "a", "secretVersion": 2}
