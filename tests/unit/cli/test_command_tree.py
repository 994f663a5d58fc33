"""Nouns, verbs and aliases, and the separation of Quorate's options from the user's command."""

import os
from unittest import mock

import pytest
from typer.testing import CliRunner

from quorate.cli import dispatch
from quorate.cli.commands import lists
from quorate.cli.commands.filters import FIELDS
from quorate.cli.commands.task import exec as task_exec
from quorate.cli.registry import ALIASES
from quorate.cli.root import app, load_command
from quorate.cli.subjects import SUBJECTS
from quorate.cli.target import Target


@pytest.fixture(autouse=True)
def _no_cluster(tmp_path):
    with mock.patch.dict(os.environ, HOME=str(tmp_path), COLUMNS="200"):
        for name in ("QUORATE_MASTERS", "QUORATE_LOG", "QUORATE_CREDENTIALS"):
            os.environ.pop(name, None)
        yield


def quorate(line):
    return CliRunner().invoke(app, line.split(), catch_exceptions=False)


@pytest.mark.parametrize("subject", SUBJECTS)
def test_every_noun_lists_its_objects_with_the_filters_that_it_implements(subject):
    noun, options = SUBJECTS[subject]
    with mock.patch.object(lists, "show_list") as show_list:
        assert quorate(f"{noun.split()[0]} list --insecure -o wide").exit_code == 0
    assert show_list.call_args.args[::2] == (subject, "wide", {})
    kind = lists.MasterView if subject == "masters" else lists.REQUESTS[subject][0]
    assert set(options.split()) - {"all"} == set(FIELDS[kind])


@pytest.mark.parametrize("alias", ALIASES)
def test_alias_has_the_verbs_or_options_of_its_command(alias):
    noun, *verb = ALIASES[alias].split()
    command = load_command(noun)
    if verb:
        names = [each.name for each in command.commands[verb[0]].params]
        assert [each.name for each in load_command(alias).params] == names
    else:
        assert load_command(alias).commands.keys() == command.commands.keys()


def test_output_format_before_the_verb_is_not_ignored():
    with mock.patch.object(lists, "show_list") as show_list:
        quorate("quota --insecure -o json list")
    assert show_list.call_args.args[2] == "json"


def test_help_of_a_daemon_shows_its_flags_and_its_verbs():
    text = quorate("agent --help").output
    assert all(word in text for word in ("--work-dir", "drain", "status"))


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("agent", True),
        ("agent --masters m:1", True),
        ("master --insecure", True),
        ("agent list", False),
        ("agent lsit", False),
        ("master -h", False),
        ("masters", False),
    ],
)
def test_only_flags_start_a_daemon(line, expected):
    name, *arguments = line.split()
    assert dispatch.starts_daemon(name, arguments) == expected


@pytest.mark.parametrize(
    ("line", "command", "has_terminal"),
    [
        ("t df -h", "df -h", False),
        ("t ls -t --help", "ls -t --help", False),
        ("t -- df -h", "df -h", False),
        ("-it t sh -c id", "sh -c id", True),
        ("-i -t t -- sh", "sh", True),
        ("t -t --masters m:1 -- sh", "sh", True),
        ("t --masters m:1 env --masters x", "env --masters x", False),
        ("t git log -- file", "git log -- file", False),
        ("-- t df -h", "df -h", False),
    ],
)
@pytest.mark.parametrize("form", ["exec", "task exec"])
def test_words_after_the_program_belong_to_the_program(form, line, command, has_terminal):
    with mock.patch.object(task_exec, "run_in_task", return_value=7) as run_in_task:
        assert quorate(f"{form} --insecure {line}").exit_code == 7
    assert run_in_task.call_args.args[1:] == ("t", command.split())
    assert run_in_task.call_args.kwargs["has_terminal"] == has_terminal


@pytest.mark.parametrize(
    ("line", "uses_dev_cluster"),
    [
        ("run echo --masters x", True),
        ("run -d echo --masters x", True),
        ("run -- echo --masters=x", True),
        ("run -dn 2 --cpus=1 -- --masters x", True),
        ("run -n2 --masters m:1 -- true", False),
        ("run -dn 2 --masters=m:1 true", False),
        ("state get key --log m:1", False),
        ("state put key -- --log", True),
    ],
)
def test_only_our_own_flags_select_a_cluster(line, uses_dev_cluster):
    name, *arguments = line.split()
    with mock.patch.object(dispatch, "read_dev_file", return_value=Target(("dev:1",), "file")):
        dispatch.default_to_dev_cluster(load_command(name), arguments)
    assert (os.environ.get("QUORATE_MASTERS") == "dev:1") == uses_dev_cluster


def test_verbs_of_docker_and_kubectl_select_the_equivalent_verb():
    for synonym, verb in (("ls", "list"), ("describe", "status"), ("rm", "remove")):
        assert quorate(f"cron {synonym} --help").output == quorate(f"cron {verb} --help").output


@pytest.mark.parametrize("words", ["", "agent", "task logs"])
def test_help_command_prints_the_help_of_its_arguments(words):
    assert quorate(f"help {words}").output == quorate(f"{words} --help").output


def test_run_takes_the_flags_of_docker():
    for flag in ("-m", "--memory"):
        words = ["-e", "A=1", flag, "1g", "-p", "80", "env", "-e"]
        given = load_command("run").make_context("run", words).params
        assert (given["mem"], *given["variables"], *given["publish"]) == ("1g", "A=1", "80")


def test_lease_of_a_scheduler_is_a_duration():
    with mock.patch("quorate.cli.commands.frameworks.serve.run_scheduler") as run_scheduler:
        assert quorate("cron serve --insecure --lease nan").exit_code == 2
        assert quorate("cron serve --insecure --lease 2500ms").exit_code == 0
    assert run_scheduler.call_args.args[0].lease_s == 2.5
