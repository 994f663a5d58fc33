"""Renamed flags work under both spellings, and the help shows only the current one."""

import re

import pytest
import typer
from typer.testing import CliRunner

from quorate.cli.commands.resources import policy
from schedulers.run import main as run
from schedulers.run.options import list_options
from schedulers.run.task_flags import make_container


def parse_run(*words):
    return typer.main.get_command(run.app).make_context("run", [*words, "true"])


@pytest.mark.parametrize(
    ("flags", "values", "parameter", "expected"),
    [
        (("--durable", "--keep"), ["nightly"], "durable", "nightly"),
        (("--disconnect-timeout", "--cut-off"), ["30"], "disconnect_timeout", 30),
        (("--no-seccomp", "--unfiltered"), [], "no_seccomp", True),
        (("--health-check", "--check"), ["tcp:80"], "checks", ("tcp:80",)),
        (("--readiness-check", "--ready"), ["tcp:80"], "ready_checks", ("tcp:80",)),
    ],
)
def test_run_accepts_both_spellings(flags, values, parameter, expected):
    for flag in flags:
        context = parse_run(flag, *values)
        assert context.params[parameter] == expected
        assert context.get_parameter_source(parameter).name == "COMMANDLINE"


def test_repeated_flag_collects_both_spellings_in_order():
    context = parse_run("--check", "tcp:1", "--health-check", "tcp:2", "--check", "tcp:3")
    assert context.params["checks"] == ("tcp:1", "tcp:2", "tcp:3")


def test_group_files_accept_both_spellings_as_keys():
    options = list_options(parse_run())
    assert options["check"] == options["health-check"]
    assert "check" not in list_options(parse_run(), with_aliases=False)


@pytest.mark.parametrize("mode", ["bridge", "own"])
def test_bridge_network_has_both_names(mode):
    assert make_container(mode, (), "", "").network.is_own


@pytest.mark.parametrize(
    ("words", "least", "reclaims"),
    [
        (["--min-offer", "cpus:1", "--preempt"], "cpus:1", True),
        (["--least", "cpus:1", "--reclaim"], "cpus:1", True),
        (["--no-preempt"], None, False),
        (["--no-reclaim"], None, False),
        ([], None, None),
    ],
)
def test_policy_set_accepts_both_spellings(words, least, reclaims):
    command = typer.main.get_command(policy.app).commands["set"]
    parameters = command.make_context("set", ["eng", *words]).params
    assert (parameters["least"], parameters["reclaims"]) == (least, reclaims)


@pytest.mark.parametrize(("module", "words"), [(run, []), (policy, ["set"])])
def test_help_shows_only_current_spellings(module, words):
    result = CliRunner().invoke(module.app, [*words, "--help"], env={"COLUMNS": "200"})
    shown = set(re.findall(r"--[a-z-]+", result.output))
    assert shown >= module.OLD_FLAGS.keys()
    assert shown.isdisjoint(module.OLD_FLAGS.values())
