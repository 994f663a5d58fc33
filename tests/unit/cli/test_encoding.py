"""The command line reads arguments and writes output in a locale that is not UTF-8."""

import os
import subprocess
import sys


def quorate(*words, **variables):
    command = [sys.executable, "-m", "quorate.cli", *words]
    return subprocess.run(command, env=os.environ | variables, capture_output=True, check=False)


def test_arguments_are_utf_8_in_an_ascii_locale():
    words = ("quota", "apply", "Zürich.toml", "--masters", "127.0.0.1:1", "--insecure")
    ran = quorate(*words, LC_ALL="C", PYTHONCOERCECLOCALE="0", PYTHONUTF8="0")
    assert "Zürich.toml: No such file" in ran.stderr.decode()


def test_output_is_escaped_if_the_locale_cannot_encode_it():
    ran = quorate("maintenance", "schedule", "--help", PYTHONIOENCODING="latin-1")
    assert (ran.returncode, ran.stderr) == (0, b"")
