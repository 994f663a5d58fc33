"""The parsing of access rules, and the delivery of a new secret."""

import pytest

from protocol.errors import TimedOut
from protocol.messages.operator import Done, Permission
from protocol.messages.values import AccessRule
from quorate.cli.client import run
from quorate.cli.commands.access.acl_ops import make_permissions, make_rule
from quorate.cli.commands.access.secret_files import NewSecret, issue_secret
from quorate.cli.target import CommandError, MisuseError, RefusedError

SECRET = NewSecret("web-team new\n", "secret", "new")


def failing(error):
    async def fail():
        raise error

    return lambda: run(fail())


def test_actions_and_users_may_be_listed_or_repeated():
    rule = make_rule("group:web", ["View, logs", "exec"], "eng/", ["www,app", "www"])
    assert rule == AccessRule("group:web", ("view", "logs", "exec"), "eng", ("www", "app"))


@pytest.mark.parametrize(
    ("actions", "role", "error"),
    [
        (["admin"], "", "--role is empty"),
        (["admin"], "/", "--role is empty"),
        ([""], "eng", "unknown action ''"),
        (["kil"], "eng", "unknown action 'kil'"),
        (["users"], "eng", "grant it without a role"),
    ],
)
def test_unclear_rule_is_refused(actions, role, error):
    with pytest.raises(MisuseError, match=error):
        make_rule("web-team", actions, role, ())


def test_check_of_a_set_checks_each_of_its_actions():
    permissions = make_permissions(["developer"], "eng", "www")
    assert {Permission("run", "eng", "www"), Permission("kill", "eng")} <= set(permissions)
    with pytest.raises(MisuseError, match="only to the action `run`"):
        make_permissions(["viewer"], "eng", "www")


def test_unwritable_file_prevents_the_change(tmp_path):
    with pytest.raises(CommandError, match="cannot write"):
        issue_secret(pytest.fail, SECRET, str(tmp_path / "absent/file"), "table", {})


def test_refused_change_keeps_only_the_old_secret(tmp_path):
    (tmp_path / "file").write_text("old")
    with pytest.raises(RefusedError):
        issue_secret(failing(RefusedError("no", "NO")), SECRET, str(tmp_path / "file"), "table", {})
    assert {each.name: each.read_text() for each in tmp_path.iterdir()} == {"file": "old"}


def test_uncertain_change_keeps_both_secrets(tmp_path, capsys):
    out = tmp_path / "file"
    out.write_text("old")
    with pytest.raises(CommandError, match=r"its secret is in .*file\.new"):
        issue_secret(failing(TimedOut("late")), SECRET, str(out), "table", {})
    with pytest.raises(MisuseError, match="from an earlier attempt"):
        issue_secret(Done, SECRET, str(out), "table", {})
    assert (out.read_text(), (tmp_path / "file.new").read_text()) == ("old", SECRET.content)
    with pytest.raises(CommandError, match="its secret is in the output"):
        issue_secret(failing(TimedOut("late")), SECRET, "", "table", {})
    assert capsys.readouterr().out == SECRET.content
