"""`quorate config check` finds the errors that would stop a daemon, and insecure settings."""

import json

import pytest

from protocol.support.private_files import replace_private
from tests.support.certificates import Authority

SECURE = 'credentials = "credentials"\nrequire_tls = true\n'
MASTER = f'{SECURE}backup_dir = "backups"\n'


@pytest.fixture
def check(quorate, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    replace_private("credentials", "master 0123456789abcdef replica\nagent fedcba98765 agent\n")
    replace_private("shared", "ops 0123456789abcdef\n")

    def run(text, *flags, name="daemon.toml"):
        """Return the exit status, the subject and the problems as `status: text`."""
        (tmp_path / name).write_text(text)
        done = quorate("config", "check", name, "-o", "json", *flags)
        rows = json.loads(done.stdout)
        problems = [row for row in rows if row["status"] != "ok"]
        assert all(row["remedy"] for row in problems)
        listed = "\n".join(f"{row['status']}: {row['text']}" for row in problems)
        return done.exit_code, rows[0]["subject"], listed

    return run


def test_secure_settings_have_no_problem_and_create_nothing(check, tmp_path):
    assert check(MASTER, "--strict") == (0, "daemon.toml (quorate master)", "")
    assert not (tmp_path / "backups").exists()


@pytest.mark.parametrize(
    ("text", "name", "daemon"),
    [
        ('masters = ["a:1"]', "master.toml", "agent"),
        ("offer_timeout_s = 5", "agent.toml", "master"),
        ('listen = "a:1"', "rlog.toml", "rlog"),
        ('listen = "a:1"', "my-agent.toml", "agent"),
        ('work_dir = "w"\nmastres = "a:1"', "x.toml", "agent"),
    ],
)
def test_daemon_is_inferred_from_the_keys_and_then_from_the_name(check, text, name, daemon):
    assert check(text, name=name)[1] == f"{name} (quorate {daemon})"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("listen = ", "daemon.toml: "),
        (f"{MASTER}backups_kep = 3", "did you mean backups_kept?"),
        (f"{MASTER}backups_kept = 0", "backups_kept: expected `int` >= 1"),
        (f'{MASTER}peers = ["a:1"]', "does not include this master"),
        ('credentials = "absent"', "credentials file absent cannot be read"),
        (f'{MASTER}principal = "agent"', "has no agent with the role replica"),
        (f'{MASTER}bootstrap = "credentials"', "bootstrap file credentials"),
        (f'{MASTER}tls_cert = "credentials"', "contains no certificate"),
        (f'{MASTER}data_dir = "credentials"', "data_dir: credentials is not a directory"),
        ('work_dir = "w"\njoin_token_file = "credentials"', "the join token does not begin"),
    ],
)
def test_error_names_its_cause(check, text, expected):
    status, _, problems = check(text)
    assert status == 1
    assert any(line.startswith("error") and expected in line for line in problems.splitlines())


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("insecure = true", "authentication is off"),
        ('credentials = "credentials"', "peers without TLS are accepted"),
        ('credentials = "credentials"\ndisable_tls = true', "traffic is not encrypted"),
        ('credentials = "shared"', "which may act as masters: ops"),
        (SECURE, "no backups are scheduled"),
        (f'{MASTER}peers = "127.0.0.1:7000,b:1"', "2 members tolerate no more failures than 1"),
        (f'{SECURE}work_dir = "w"', "the agent has a credentials file"),
        (f'{SECURE}backend = "process"', "tasks are not isolated"),
        (f'{SECURE}allow = ["pinned", "path:/*"]', "`allow` has path:/*,"),
        (f"{SECURE}fetch_blocked = []", "fetch from its own host"),
    ],
)
def test_insecure_setting_is_a_warning_that_fails_only_a_strict_check(check, text, expected):
    status, _, problems = check(text)
    assert (status, check(text, "--strict")[0]) == (0, 1)
    assert expected in problems


def test_flags_complete_a_file_and_skip_the_files_of_another_host(check):
    assert check('cluster = "c"')[0] == 1
    assert check('cluster = "c"', "--set", "credentials=absent", "--skip-files")[0] == 0


@pytest.mark.parametrize(
    ("days", "expected"),
    [
        (90, ""),
        (10, "warning: tls_cert m.pem expires on"),
        (-1, "error: tls_cert m.pem expired on"),
    ],
)
def test_certificate_expiry_is_reported(check, tmp_path, days, expected):
    Authority(tmp_path).issue("m", days=days)
    problems = check(f'{MASTER}tls_cert = "m.pem"\ntls_key = "m.key"')[2]
    assert problems.startswith(expected)
    assert bool(problems) == bool(expected)


def test_text_of_a_file_cannot_control_the_terminal(quorate, tmp_path):
    (tmp_path / "x.toml").write_text('"\\u001b[2J" = 1')
    done = quorate("config", "check", tmp_path / "x.toml")
    assert "\\x1b[2J: unknown key" in done.stdout
    assert done.stdout.endswith("1 error, 0 warnings\n")
