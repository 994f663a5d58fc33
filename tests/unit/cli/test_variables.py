"""Variables in definition files, and the files that give their values."""

import json

import pytest

from quorate.cli.commands.frameworks.definitions import read_definition
from quorate.cli.commands.frameworks.options import Variables
from quorate.cli.commands.frameworks.problems import DefinitionError
from quorate.cli.commands.frameworks.variable_files import read_variables
from quorate.cli.target import MisuseError


@pytest.fixture(autouse=True)
def _in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(name, text):
    with open(name, "w", encoding="utf-8", newline="") as file:
        file.write(text)
    return name


def load(text, *assignments):
    return read_definition(write("a.yaml", text), Variables(assignments)).value


def test_other_templates_stay_as_they_are():
    command = "echo $A ${A} ${A:-b} $$ $(date) $((1+1)) {{mesos.instance}} ${var.x} $(vars) var.x"
    assert load(json.dumps({"cmd": command})) == {"cmd": command}


@pytest.mark.parametrize("value", ['a"\nrole: root', "{a: [1]}", "$(var.other)", r"\1 \g<0>", ""])
def test_value_cannot_change_the_structure(value):
    loaded = load("cmd: $(var.v)\nargs: [x$(var.v), $$(var.v)]\n", f"v={value}")
    assert loaded == {"cmd": value, "args": [f"x{value}", "$(var.v)"]}


def test_whole_value_is_a_number_only_where_the_field_takes_one():
    text = """
        id: $(var.n)
        instances: "$(var.n)"
        cpus: $(var.tag)
        mem: $(var.size)
        ports: [$(var.n)]
        disabled: $(var.flag)
        args: [$(var.tag), $(var.flag)]
        env: {cpus: $(var.tag), N: $(var.n)}
        scaling: {max_nodes: $(var.n)}
    """
    assert load(text, "n=3", "tag=1.10", "size=1GiB", "flag=true") == {
        **{"id": "3", "instances": 3, "cpus": 1.1, "mem": 1024, "ports": [3], "disabled": True},
        **{"args": ["1.10", "true"], "env": {"cpus": "1.10", "N": "3"}},
        "scaling": {"max_nodes": 3},
    }


def test_all_bad_references_are_reported_with_their_lines():
    with pytest.raises(DefinitionError) as raised:
        load("id: $(var.stag)\ncmd: $(var.x\nenv:\n  $(var.k): a\nimage: a:$(var.v)\n", "stage=1")
    lines = str(raised.value).splitlines()
    assert lines[:2] == [
        "a.yaml has 4 problems:",
        "a.yaml line 1: id: the variable stag is not defined; did you mean stage?",
    ]
    assert "line 2: cmd: " in lines[2] and "cannot hold a variable" in lines[3]
    assert lines[4] == "a.yaml line 5: image: the variable v is not defined; pass --var v=VALUE"


def test_unused_flag_is_reported(capsys):
    load("id: ${var.stage}\n", "stage=a")
    assert "does not use $(var.stage)" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("prod.env", "\ufeff# a\r\nexport tag=1.10 # b\r\n\r\nurl = \"a#b=c\"\r\nlive='true'\r\n"),
        ("prod.yaml", "tag: 1.10\nurl: a#b=c\nlive: true\n"),
        ("prod", "tag: 1.10\nurl: a#b=c\nlive: true\n"),
        ("prod.json", '{"tag": 1.10, "url": "a#b=c", "live": true}'),
        ("prod.toml", 'tag = 1.10\nurl = "a#b=c"\nlive = true\n'),
    ],
)
def test_files_keep_values_as_written(name, text):
    values = read_variables(Variables((), [write(name, text)]))
    assert values == {"tag": "1.10", "url": "a#b=c", "live": "true"}


def test_flags_override_later_files_which_override_earlier_ones():
    files = [write("a.env", "a=1\nb=1\nc=1\n"), write("b.env", "b=2\nc=2\n")]
    assert read_variables(Variables(["c=3=4"], files)) == {"a": "1", "b": "2", "c": "3=4"}
    with pytest.raises(MisuseError, match="NAME=VALUE"):
        read_variables(Variables(["c"]))


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("a.env", "a=1\nb\n", "line 2: expected NAME=VALUE"),
        ("a.env", "a=1\na=2\n", "line 2: a is set twice"),
        ("a.env", 'a="1\n', "line 1: the quote must close"),
        ("a.yaml", "a: 1\nb: [1]\n", "line 2: b: a value is a text"),
        ("a.yaml", "- a\n", "expected lines of NAME=VALUE"),
    ],
)
def test_bad_files_are_refused(name, text, expected):
    with pytest.raises(DefinitionError, match=expected):
        read_variables(Variables((), [write(name, text)]))
