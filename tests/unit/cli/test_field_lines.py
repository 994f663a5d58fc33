"""The line of a field in a definition file."""

import pytest

from quorate.cli.commands.frameworks.definitions import read_definition

FILES = {
    "list.yaml": "#\n- &a\n  id: a\n  checks:\n  - path: /\n  - port: 1\n- <<: *a\n  id: b\n",
    "documents.yaml": "---\nid: a\n---\n---\nid: b\nmem: 1\n",
    "tabs.json": '{\n\t"id": "a",\n\t"checks": [\n\t\t{},\n\t\t{"port": 1}\n\t]\n}',
    "tables.toml": (
        'id = "a"\ncmd = """\nmem = 2\n"""\nmem = 1\n[[checks]]\nport = 1\n'
        "[[checks]]\nport = 2\n[checks.command]\nvalue = 3\n"
    ),
}


@pytest.mark.parametrize(
    ("name", "field", "line"),
    [
        ("list.yaml", "/(0)/checks(1)/port", 6),
        ("list.yaml", "$[0].checks[0].path", 5),
        ("list.yaml", "/(1)/id", 8),
        ("list.yaml", "/(1)/checks", 4),
        ("list.yaml", "/(1)/absent", 7),
        ("list.yaml", "/(0)/checks(9)", 4),
        ("documents.yaml", "/(1)/mem", 6),
        ("tabs.json", "/checks(1)/port", 5),
        ("tabs.json", "/", 1),
        ("tables.toml", "/mem", 5),
        ("tables.toml", "/checks(1)/port", 9),
        ("tables.toml", "/checks(1)/absent", 8),
        ("tables.toml", "/checks(1)/command/value", 11),
    ],
)
def test_field_or_its_nearest_parent_is_found(tmp_path, name, field, line):
    (tmp_path / name).write_text(FILES[name])
    assert read_definition(str(tmp_path / name)).line_of(field) == line
