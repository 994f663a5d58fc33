"""Stored contexts: their precedence over defaults, their files, and their use by the SDK."""

import os
import stat
from pathlib import Path
from unittest import mock

import pytest

from protocol import contexts
from protocol.contexts import Context, ContextError
from protocol.credentials import Credentials
from quorate.cli import dispatch
from quorate.cli.root import load_command
from quorate.cli.target import MisuseError, Target, find_target, write_dev_file
from schedulers.identity import DEFAULT_MASTERS, Framework

PRODUCTION = Context("production", ("a:1", "b:1"), "web-team", "eng")
STAGING = Context("staging", ("c:1",), "web-team")


@pytest.fixture(autouse=True)
def _logged_in(tmp_path):
    kept = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
    with mock.patch.dict(os.environ, kept | {"HOME": str(tmp_path)}, clear=True):
        for context in (PRODUCTION, STAGING):
            contexts.save_context(context, f"web-team secret-of-{context.name}\n")
        contexts.use_context("production")
        yield


def test_command_without_flags_uses_the_context():
    target = find_target("", "", False)
    assert (target, target.role) == (Target(PRODUCTION.masters, PRODUCTION.credentials), "eng")
    assert find_target("", "other", False) == Target(PRODUCTION.masters, "other")
    assert find_target("", "other", False).role == ""


def test_secret_of_a_context_goes_only_to_its_own_masters():
    assert find_target("c:1", "", False).credentials == STAGING.credentials
    for masters in ("d:1", "a:1,d:1"):
        with pytest.raises(MisuseError, match="quorate login"):
            find_target(masters, "", False)
    assert find_target("", "", True) == Target((DEFAULT_MASTERS,), "", is_insecure=True)


def test_dev_cluster_overrides_the_context_unless_a_variable_selects_one():
    write_dev_file(Target(("dev:1",), "file"), os.getpid())
    assert find_target("", "", False).masters == ("dev:1",)
    os.environ[contexts.VARIABLE] = "staging"
    assert find_target("", "", False).masters == STAGING.masters
    os.environ[contexts.VARIABLE] = "misspelt"
    with pytest.raises(ContextError, match="no context misspelt"):
        find_target("", "", False)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("run true", PRODUCTION),
        ("run echo --masters c:1", PRODUCTION),
        ("run --masters=c:1 true", STAGING),
        ("state list s --masters c:1", STAGING),
        ("run --masters d:1 true", None),
        ("run --insecure true", None),
        ("state list s --log a:1", None),
    ],
)
def test_run_and_state_use_the_context_of_their_masters(line, expected):
    name, *arguments = line.split()
    dispatch.default_to_dev_cluster(load_command(name), arguments)
    assert os.environ.get("QUORATE_CREDENTIALS") == (expected and expected.credentials)
    assert os.environ.get("QUORATE_MASTERS") == (expected and ",".join(expected.masters))


def test_framework_uses_the_context_only_if_it_names_neither_masters_nor_credentials():
    found = Framework("f")
    assert (found.addresses, found.identify().principal) == (PRODUCTION.masters, "web-team")
    for given in ({"masters": DEFAULT_MASTERS}, {"credentials": Credentials.insecure()}):
        found = Framework("f", **given)
        assert (found.masters, found.credentials.is_insecure) == (DEFAULT_MASTERS, True)


@pytest.mark.parametrize(
    ("variables", "masters", "owner"),
    [
        ({}, PRODUCTION.masters, PRODUCTION),
        ({"QUORATE_MASTERS": "c:1"}, STAGING.masters, STAGING),
        ({"QUORATE_MASTERS": "d:1"}, ("d:1",), None),
        ({"QUORATE_MASTERS": "d:1", "QUORATE_CREDENTIALS": STAGING}, ("d:1",), STAGING),
        ({"QUORATE_CREDENTIALS": STAGING}, PRODUCTION.masters, STAGING),
    ],
)
def test_framework_from_the_environment_prefers_variables_to_contexts(variables, masters, owner):
    os.environ.update({key: getattr(its, "credentials", its) for key, its in variables.items()})
    found = Framework.from_environment("f", roles=("web",))
    assert (found.addresses, found.roles) == (masters, ("web",))
    assert found.credentials.secret_of("web-team") == (owner and f"secret-of-{owner.name}")
    assert Framework.from_environment("f", masters="e:1").credentials.is_insecure


def test_only_the_owner_can_read_a_context():
    path = Path(PRODUCTION.credentials)
    assert [stat.S_IMODE(each.stat().st_mode) for each in (path.parent, path)] == [0o700, 0o600]


@pytest.mark.parametrize(
    "text", ["", "[]", '{"masters": ["a:1"]}', '{"masters": ["a:b"], "principal": "", "role": ""}']
)
def test_damaged_context_names_the_remedy_and_can_be_removed(text):
    Path(PRODUCTION.credentials).with_suffix(".json").write_text(text)
    with pytest.raises(ContextError, match="quorate logout production"):
        find_target("", "", False)
    assert find_target("a:1", "file", False) == Target(("a:1",), "file")
    contexts.remove_context("production")
    assert (contexts.find_context(), contexts.list_names()) == (None, ["staging"])
    assert not os.path.exists(PRODUCTION.credentials)


@pytest.mark.parametrize("name", ["", "../dev", "a/b", ".hidden", "x" * 65])
def test_name_cannot_leave_the_directory(name):
    with pytest.raises(ContextError, match="is not valid"):
        contexts.remove_context(name)
