"""The loader of definition files."""

import io
import sys

import pytest

from quorate.cli.commands.frameworks.definitions import read_definition
from quorate.cli.commands.frameworks.file_formats import FILE_BYTES_MAX
from quorate.cli.commands.frameworks.problems import DefinitionError

EXPECTED = {"id": "é", "cpus": 0.5, "ports": [80]}
TEXTS = {
    "json": '{"id": "é", "cpus": 0.5, "ports": [80]}',
    "yaml": "# a comment\r\nid: é\r\ncpus: .5\r\nports: [80]\r\n",
    "toml": '# a comment\nid = "é"\ncpus = 0.5\nports = [80]\n',
}
BOMB = "a0: &a0 [x, x]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(60))


def load(tmp_path, name, content):
    (tmp_path / name).write_bytes(content if isinstance(content, bytes) else content.encode())
    return read_definition(str(tmp_path / name)).value


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-32"])
@pytest.mark.parametrize("form", TEXTS)
def test_formats_from_a_file_and_from_stdin(tmp_path, monkeypatch, form, encoding):
    content = TEXTS[form].encode(encoding)
    assert load(tmp_path, f"a.{form.upper()}", content) == EXPECTED
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(content)))
    assert read_definition("-").value == EXPECTED


def test_yaml_keeps_ambiguous_scalars_as_text(tmp_path):
    text = "v: [no, 12:30, 2026-01-01, 0755, '1', true, ~, 1e3]\n80: x"
    values = ["no", "12:30", "2026-01-01", "0755", "1", True, None, 1000.0]
    assert load(tmp_path, "a.yml", text) == {"v": values, "80": "x"}


def test_yaml_merges_and_documents(tmp_path):
    text = "- &base {a: 1, b: 2}\n- {<<: *base, b: 3}\n"
    assert load(tmp_path, "a.yml", text) == [{"a": 1, "b": 2}, {"a": 1, "b": 3}]
    assert load(tmp_path, "a.yml", "a: 1\n---\na: 2\n---\n") == [{"a": 1}, {"a": 2}]


@pytest.mark.parametrize(
    ("name", "content", "message"),
    [
        ("a.json", '{\n"a": }', "a.json line 2"),
        ("a.json", '{"a": 1, "a": 2}', "'a' appears twice"),
        ("a.json", '{"a": NaN}', "a: nan is not a finite number"),
        ("a.json", "[" * 100_000, "nested"),
        ("a.json", b'{\n"\xff": 1}', "line 2 is not UTF-8"),
        ("a.json", " " * (FILE_BYTES_MAX + 1), "over the limit"),
        ("a.json", "", "no definition"),
        ("a.toml", "a = 1\nb =\n", "line 2"),
        ("a.toml", "a = " + "[" * 100_000, "nested"),
        ("a.yaml", "a: 1\n b: 2\n", "a.yaml line 2"),
        ("a.yaml", "a: 1\na: 2\n", "line 2: the key 'a' appears twice"),
        ("a.yaml", "[" * 65 + "]" * 65, "nested"),
        ("a.yaml", "[" * 100_000, "nested|nesting depth"),
        ("a.yaml", BOMB, "aliases expand"),
        ("a.yaml", "&a [*a]", "no earlier value"),
        ("a.yaml", "a: !!python/name:os.getcwd", "not supported"),
        ("a.yaml", "a: \0", "a.yaml"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_bad_file_is_refused(tmp_path, name, content, message):
    with pytest.raises(DefinitionError, match=message):
        load(tmp_path, name, content)


def test_units_become_the_numbers_of_the_api(tmp_path):
    text = """
    cpus: 500m
    mem: 1Gi
    disk: "64"
    resourceLimits: {cpus: unlimited, mem: 1.5G}
    checks: [{intervalSeconds: 1m30s}, {size: 1GB}]
    env: {mem: 1G, retrySeconds: 5m}
    """
    assert load(tmp_path, "a.yml", text) == {
        "cpus": 0.5,
        "mem": 1024,
        "disk": "64",
        "resourceLimits": {"cpus": "unlimited", "mem": 1536},
        "checks": [{"intervalSeconds": 90}, {"size": 954}],
        "env": {"mem": "1G", "retrySeconds": "5m"},
    }


def test_unknown_unit_names_the_field(tmp_path):
    with pytest.raises(DefinitionError, match=r"a\.yml line 1: mem: "):
        load(tmp_path, "a.yml", "mem: 2 gigs")


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("env:\n\tA: b\n", "line 2: .*indent with spaces"),
        ("```yaml\nid: a\n```\n", "line 1: .*Markdown fence"),
        ("id:\u00a0a\ncmd: b\n", "no-break space on line 1"),
    ],
)
def test_yaml_error_names_a_character_that_is_hard_to_see(tmp_path, text, remedy):
    (tmp_path / "a.yaml").write_text(text, encoding="utf-8")
    with pytest.raises(DefinitionError, match=remedy):
        read_definition(str(tmp_path / "a.yaml"))
