"""`quorate init` writes valid, private and secure files, and refuses bad arguments."""

import os
import shutil
import subprocess
from unittest import mock

import pytest

from agent.config import load_config as load_agent
from master.config import load_config as load_master
from protocol.credentials import load_credentials
from protocol.security.bootstrap import load_bootstrap
from protocol.security.directory import make_secret_verifier
from protocol.security.tokens import parse_token
from quorate.cli.commands.deploy.init import make_plan, write_files
from quorate.cli.target import CommandError, MisuseError


def test_settings_are_secure_and_the_bootstrap_file_matches_the_secrets(quorate, tmp_path):
    quorate("init", "--masters", "a, b:7001,fd00::1", "--out", tmp_path, "--token-ttl", "2h")
    peers = ("a:7000", "b:7001", "[fd00::1]:7000")
    for name, address in zip(("a", "b", "fd00__1"), peers, strict=True):
        master = load_master(str(tmp_path / f"master-{name}/master.toml"))
        assert (master.name, master.peers, master.require_tls) == (address, peers, True)
        assert master.bootstrap == "/etc/quorate/master/bootstrap.json"
    agent = load_agent(str(tmp_path / "agent/agent.toml"))
    assert (agent.masters, agent.credentials, agent.require_tls) == (peers, "", True)

    admin = load_credentials(str(tmp_path / "admin.credentials"))
    token = parse_token((tmp_path / "agent/join-token").read_text())
    bootstrap = load_bootstrap(str(tmp_path / "master-a/bootstrap.json"))
    assert admin.tls.require_tls
    assert (bootstrap.join_token.token_id, bootstrap.join_token.ttl_s) == (token.token_id, 7200)
    for secret, verifier in (
        (admin.secret_of("admin"), bootstrap.verifier),
        (token.secret, bootstrap.join_token.verifier),
    ):
        assert make_secret_verifier(secret, verifier.salt) == verifier
        assert (
            sum(secret in path.read_text() for path in tmp_path.rglob("*") if path.is_file()) == 1
        )
    [key] = {path.read_text() for path in tmp_path.glob("master-*/secrets.key")}
    [text] = {path.read_text() for path in tmp_path.glob("scheduler-*/scheduler.credentials")}
    verifier = bootstrap.scheduler.verifier
    assert make_secret_verifier(text.split()[1], verifier.salt) == verifier
    assert key
    assert (master.http, master.secrets_key) == ("0.0.0.0:5050", "/etc/quorate/master/secrets.key")
    public = [path for path in tmp_path.rglob("*") if path.stat().st_mode & 0o077]
    assert {path.suffix for path in public} == {".service"}


def test_files_for_loopback_addresses_pass_the_check_where_they_are(quorate, tmp_path):
    out = tmp_path / 'a "quoted" \\ 100% $dir é'
    quorate("init", "--masters", "127.0.0.1:7001,127.0.0.1:7002,localhost", "--out", out)
    files = sorted(out.glob("*/*.toml"))
    checked = quorate("config", "check", "--strict", *files)
    assert (checked.exit_code, len(files)) == (0, 5), checked.output
    assert len({load_master(str(path)).data_dir for path in files[1:4]}) == 3


@pytest.mark.parametrize("masters", ["a,b,c", "127.0.0.1"])
def test_systemd_accepts_the_units(quorate, tmp_path, masters):
    if not shutil.which("systemd-analyze"):
        pytest.skip("needs systemd-analyze")
    program = tmp_path / "my 100% $path"
    program.touch(0o755)
    quorate("init", "--masters", masters, "--out", tmp_path / "a b", "--program", program)
    units = sorted(tmp_path.glob("a b/*/*.service"))
    units = list({unit.name: unit for unit in units}.values())
    done = subprocess.run(["systemd-analyze", "verify", *units], capture_output=True, text=True)
    # systemd before version 254 ignores DelegateSubgroup=, as the unit says.
    ours = [line for line in done.stderr.splitlines() if "quorate-" in line]
    assert (done.returncode, [line for line in ours if "DelegateSubgroup" not in line]) == (0, [])


def test_existing_secrets_are_never_overwritten(quorate, tmp_path):
    quorate("init", "--masters", "a", "--out", tmp_path)
    before = (tmp_path / "admin.credentials").read_text()
    with pytest.raises(CommandError, match=r"admin\.credentials exists"):
        quorate("init", "--masters", "b", "--out", tmp_path)
    assert (tmp_path / "admin.credentials").read_text() == before
    assert not (tmp_path / "master-b").exists()


def test_failed_write_leaves_no_files(quorate, tmp_path):
    (tmp_path / "other").touch()
    failing = mock.patch("pathlib.Path.chmod", side_effect=OSError(28, "No space left on device"))
    with failing, pytest.raises(OSError, match="No space"):
        quorate("init", "--masters", "a", "--out", tmp_path)
    assert os.listdir(tmp_path) == ["other"]


def test_even_number_of_masters_is_warned_about(quorate, tmp_path):
    assert "use an odd number" in quorate("init", "--masters", "a,b", "--out", tmp_path).stderr


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (("--masters", ""), "list 1 to 9 masters"),
        (("--masters", ",".join("abcdefghij")), "list 1 to 9 masters"),
        (("--masters", "a,A:7000,b"), "listed twice"),
        (("--masters", "a:1,a:2,b"), "two masters share a host"),
        (("--masters", "a,127.0.0.1,b"), "loopback address"),
        (("--masters", "0.0.0.0"), "other hosts can reach"),
        (("--masters", "http://a:7000"), "without a scheme"),
        (("--masters", "../a"), "is not an address"),
        (("--admin", "master"), "the masters' own principal"),
        (("--admin", "two words"), "--admin: principal"),
        (("--cluster", 'a"\nb'), "--cluster"),
        (("--token-ttl", "2 years"), "--token-ttl"),
        (("--program", "quorate"), "absolute path"),
        (("--out", ""), "--out"),
    ],
)
def test_bad_argument_is_refused_before_anything_is_written(quorate, tmp_path, arguments, expected):
    with pytest.raises(MisuseError, match=expected):
        quorate("init", "--masters", "a", "--out", tmp_path / "out", *arguments)
    assert not (tmp_path / "out").exists()


def test_administrator_may_have_the_name_of_the_schedulers_principal(tmp_path):
    write_files(make_plan("127.0.0.1", str(tmp_path), "c", "scheduler", "1h", "/bin/q", True))
    assert (tmp_path / "admin.credentials").read_text().startswith("scheduler ")
    principals = {each.read_text().split()[0] for each in tmp_path.glob("*/*credentials")}
    assert "quorate-scheduler" in principals
    assert "scheduler" not in principals
