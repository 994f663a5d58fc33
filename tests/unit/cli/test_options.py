"""Which cluster the verbs of a group speak to."""

from pathlib import Path

import pytest
from typer.testing import CliRunner

from quorate.cli.nouns import group_of
from quorate.cli.options import on_cluster
from quorate.cli.target import Target


@pytest.fixture(autouse=True)
def _home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))


def target_of(*arguments: str, **environment: str) -> str:
    """Return the masters and the credentials that a verb with these arguments speaks to."""
    group = group_of("masters", "A group.")

    @group.command()
    @on_cluster
    def verb(target: Target) -> None:
        print(*target.masters, target.credentials)

    ran = CliRunner().invoke(group, arguments, env=environment, catch_exceptions=False)
    assert ran.exit_code == 0, ran.output
    return ran.output.strip()


AROUND = {"QUORATE_MASTERS": "around:1", "QUORATE_CREDENTIALS": "theirs"}


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (("verb",), "around:1 theirs"),
        (("--masters", "before:1", "verb"), "before:1 theirs"),
        (("--credentials", "ours", "--masters", "before:1", "verb"), "before:1 ours"),
        (("--masters", "before:1", "verb", "--masters", "after:1"), "after:1 theirs"),
        (("verb", "--masters", "after:1", "--credentials", "ours"), "after:1 ours"),
    ],
)
def test_what_is_said_nearer_to_the_verb_counts(arguments: tuple[str, ...], expected: str) -> None:
    assert target_of(*arguments, **AROUND) == expected
