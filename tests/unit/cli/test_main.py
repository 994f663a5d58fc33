"""The command line: what it offers, and how it says no."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from protocol.support.version import program_version
from quorate.cli.registry import ALIASES, COMMANDS

HEAVY = ("uvloop", "capnp", "asyncio", "lmdb", "msgspec", "structlog")


def quorate(*arguments: str, home: Path | None = None) -> subprocess.CompletedProcess[str]:
    kept = {key: value for key, value in os.environ.items() if not key.startswith("QUORATE_")}
    environment = {**kept, "COLUMNS": "80", "HOME": str(home or "/nowhere")}
    return subprocess.run(
        [sys.executable, "-m", "quorate.cli", *arguments],
        capture_output=True,
        text=True,
        env=environment,
        timeout=90,
        check=False,
    )


def test_help_names_every_command() -> None:
    text = quorate("--help").stdout
    listed = {line.split()[1] for line in text.splitlines() if re.match(r"│ [a-z]", line)}
    assert listed == set(COMMANDS)
    assert set(ALIASES) <= set(re.findall(r"\w+", text.partition("Short")[2]))


@pytest.mark.parametrize("word", ["--version", "version"])
def test_version_is_that_of_the_installed_package(word):
    ran = quorate(word)
    assert (ran.returncode, ran.stdout) == (0, f"quorate {program_version()}\n")


def test_help_imports_nothing_heavy() -> None:
    code = f"""
import sys
sys.argv = ["quorate", "--help"]
from quorate.cli.main import main
try:
    main()
except SystemExit:
    sys.exit(sorted(set({HEAVY!r}) & set(sys.modules)) or 0)
"""
    ran = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, timeout=30, check=False
    )
    assert (ran.returncode, ran.stderr) == (0, "")


def test_misuse_ends_with_status_2() -> None:
    ran = quorate("weight", "web", "heavy")
    assert ran.returncode == 2
    assert "Traceback" not in ran.stderr


def test_missing_secret_is_one_line_with_status_2(tmp_path: Path) -> None:
    ran = quorate("ps", home=tmp_path)
    assert (ran.returncode, ran.stdout) == (2, "")
    assert ran.stderr.startswith("quorate: no credentials for 127.0.0.1:7000: pass --credentials")
    assert ran.stderr.count("\n") == 1


def test_address_that_is_none_is_named_with_status_2(tmp_path: Path) -> None:
    ran = quorate("ps", "--insecure", "--masters", "here", home=tmp_path)
    assert (ran.returncode, ran.stderr) == (
        2, "quorate: --masters: 'here' is not an address; expected host:port\n"
    )  # fmt: skip


def test_masters_that_do_not_answer_are_named(tmp_path: Path) -> None:
    ran = quorate("ps", "--insecure", "--masters", "127.0.0.1:9", home=tmp_path)
    assert ran.returncode == 1
    assert ran.stderr.startswith("quorate: no master responded at 127.0.0.1:9")


def test_silent_masters_are_listed_as_unreachable(tmp_path: Path) -> None:
    ran = quorate("masters", "--insecure", "--masters", "127.0.0.1:9", home=tmp_path)
    assert "127.0.0.1:9  unreachable" in ran.stdout
    assert ran.stderr.startswith("quorate: no leader")
    assert ran.returncode == 1


def test_closed_streams_lead_nowhere_also_for_who_takes_our_place() -> None:
    code = """
import os
from quorate.cli.main import open_closed_streams
open_closed_streams()
os.execvp("sh", ["sh", "-c", "found=$(readlink /proc/$$/fd/0 /proc/$$/fd/1); echo $found >&2"])
"""
    command = ["sh", "-c", 'exec "$@" <&- >&-', "sh", sys.executable, "-c", code]
    ran = subprocess.run(command, stderr=subprocess.PIPE, text=True, timeout=30, check=False)
    assert ran.stderr == "/dev/null /dev/null\n"
