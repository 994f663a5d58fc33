"""Every command, argument and flag has help, also in the programs that `quorate` executes."""

from typing import Annotated

import pytest
import typer

from tests.compat.surface.commands import DELEGATED, load_programs


def find_missing_help(name, command):
    """Yield each visible command, argument or flag whose help is not a full sentence."""
    if not is_sentence(command.help):
        yield name
    for parameter in command.params:
        if not parameter.hidden and not is_sentence(parameter.help):
            yield f"{name} {parameter.opts[0]}"
    for child_name, child in getattr(command, "commands", {}).items():
        yield from find_missing_help(f"{name} {child_name}", child)


def is_sentence(text):
    text = (text or "").strip()
    return text[:1].isupper() and text.endswith(".")


@pytest.fixture(scope="module")
def programs():
    return load_programs("quorate.cli.main:main")


@pytest.mark.parametrize("name", ["quorate", *(f"quorate {name}" for name in DELEGATED)])
def test_every_command_argument_and_flag_has_help(programs, name):
    assert list(find_missing_help(name, programs[name])) == []


def test_missing_help_is_reported():
    app = typer.Typer(help="Test the check.", add_completion=False)

    @app.command()
    def first(path: str, count: int = 1):
        """Take parameters without help."""

    @app.command()
    def second(count: Annotated[int, typer.Option(help="Number of items.")] = 1):
        pass

    found = list(find_missing_help("app", typer.main.get_command(app)))
    assert found == ["app first path", "app first --count", "app second"]
