"""Files of quotas: what they say, and what is wrong with them."""

from pathlib import Path

import pytest

from quorate.cli.commands.resources.quota import read_quotas
from quorate.cli.target import MisuseError


def test_role_has_what_its_table_says(tmp_path: Path) -> None:
    file = tmp_path / "quotas.toml"
    file.write_text('[eng]\nlimit = "cpus:4"\n["eng/search"]\nguarantee = "cpus:1"\n[ops]\n')
    assert read_quotas(file) == {
        "eng": ("", "cpus:4"),
        "eng/search": ("cpus:1", ""),
        "ops": ("", ""),
    }


@pytest.mark.parametrize(
    ("content", "fault"),
    [
        ("[eng", "invalid TOML"),
        ("", "has no roles"),
        ("eng = 4", "eng: expected only guarantee"),
        ('[eng]\nlimits = "cpus:4"', "eng: expected only guarantee"),
        ("[eng]\nlimit = 4", "eng: expected only guarantee"),
        ('[eng.search]\nlimit = "cpus:4"', "eng: expected only guarantee"),
    ],
)
def test_file_that_says_something_else_is_refused(tmp_path: Path, content: str, fault: str) -> None:
    file = tmp_path / "quotas.toml"
    file.write_text(content)
    with pytest.raises(MisuseError, match=fault):
        read_quotas(file)
