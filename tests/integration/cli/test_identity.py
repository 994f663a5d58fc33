"""Two teams share a real secured cluster, using only the command line and stored contexts."""

import json
import subprocess
import sys
from types import SimpleNamespace

import pytest

from quorate.cli.dev.processes import Child, stop_all
from tests.support.clusters import COMMAND_S_MAX, SLEEPER, wait_for
from tests.support.kerberos import running_realm
from tests.support.secure_cluster import secure_cluster
from tests.support.shell import environment_in


class User:
    """A shell with its own home directory and no QUORATE_* variables."""

    def __init__(self, home):
        home.mkdir()
        self.home = home

    def start(self, line, *more):
        return subprocess.Popen(
            [sys.executable, "-m", "quorate.cli", *line.split(), *map(str, more)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env=environment_in(self.home) | {"COLUMNS": "200"},
        )

    def run(self, line, *more, stdin="", status=0):
        """Return stdout, or stderr if the command is expected to fail."""
        process = self.start(line, *more)
        out, error = process.communicate(stdin, COMMAND_S_MAX)
        assert process.returncode == status, (out, error)
        return error if status else out

    def json(self, line):
        return json.loads(self.run(f"{line} -o json"))


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    """`web-team` develops in the role `eng`, and `data-team` in `data` through its group."""
    directory = tmp_path_factory.mktemp("teams")
    admin, web, data = (User(directory / name) for name in ("admin", "web", "data"))
    settings = ("agents.usage_interval_s=0.5",)
    with secure_cluster(directory / "cluster", settings=settings) as cluster:
        target = cluster.embedded.target
        login = f"login --masters {','.join(target.masters)}"
        admin.run(f"{login} --credentials", target.credentials)
        admin.run("user add web-team --out", directory / "web-team")
        secret = admin.json("user add data-team --group analysts")["secret"]
        admin.run("acl grant web-team developer --role eng")
        admin.run("acl grant group:analysts developer --role data")
        assert "jobs run in role eng" in web.run(f"{login} --credentials", directory / "web-team")
        data.run(f"{login} --principal data-team --secret-stdin", stdin=f"{secret}\n")
        for user, name in ((web, "site"), (data, "ledger")):
            user.run(f"run --detach --name {name} --shell", f"echo {name}; {SLEEPER}")
            cluster.running(f"{name}-0")
        yield SimpleNamespace(cluster=cluster, admin=admin, web=web, data=data, login=login)


def test_developer_needs_no_flags_after_login(shared):
    web = shared.web
    assert web.run("run echo hello") == "hello\n"
    assert [task["task_id"] for task in web.json("ps")] == ["site-0"]
    assert web.run("logs site-0") == "site\nready\n"
    assert web.run("exec site-0 cat", stdin="typed") == "typed"
    assert "stdout" in web.run("files site-0")
    assert [task["task_id"] for task in wait_for(lambda: web.json("top"), "usage")] == ["site-0"]


def test_refusal_names_the_missing_permission_or_flag(shared):
    web = shared.web
    for line in ("logs ledger-0", "exec ledger-0 true", "kill ledger-0"):
        assert f"needs the permission `{line.split()[0]}`" in web.run(line, status=1)
    refusal = web.run("run --role data true", status=1)
    assert "`run` in role data" in refusal
    assert "pass --role eng" in refusal
    refusal = web.run("run --user daemon true", status=1)
    assert "`run` as user daemon in role eng" in refusal
    assert "omit --user" in refusal
    assert "`acl`" in web.run("acl grant web-team admin", status=1)
    assert shared.cluster.task("ledger-0")["state"] == "RUNNING"


def test_agent_holds_no_secret_of_a_user(shared):
    directory = shared.cluster.embedded.directory
    secret = (shared.web.home.parent / "web-team").read_text().split()[1].encode()
    stored = [path for name in ("a1", "m1") for path in (directory / name).rglob("*")]
    assert directory / "a1/identity/secret" in stored
    assert not [path for path in stored if path.is_file() and secret in path.read_bytes()]
    assert "agent" in {user["kind"] for user in shared.admin.json("user list")}


def test_removal_ends_an_exec_session_that_the_audit_trail_records(shared):
    admin, data = shared.admin, shared.data
    with data.start("exec ledger-0 sh -c", "echo entered; cat") as session:
        assert session.stdout.readline() == "entered\n"
        admin.run("user remove data-team --yes")
        assert session.wait(COMMAND_S_MAX) == 1
        assert "data-team was removed" in session.stderr.read()
    assert "WRONG_SECRET" in data.run("ps", status=1)
    (record,) = admin.json("audit --principal data-team --since 1h -n 1")
    assert (record["action"], record["role"]) == ("exec", "data")
    assert record["text"].endswith("sh -c 'echo entered; cat'")


@pytest.mark.long
def test_viewer_gets_each_right_separately(shared, tmp_path):
    admin, guest = shared.admin, User(tmp_path / "guest")
    admin.run("user add guest --out", tmp_path / "file")
    admin.run("acl grant guest viewer --role eng")
    guest.run(f"{shared.login} --credentials", tmp_path / "file")
    for line in ("logs site-0", "exec site-0 true", "kill site-0"):
        assert f"`{line.split()[0]}` in role eng" in guest.run(line, status=1)
    assert "may run tasks in no role" in guest.run("run true", status=1)
    guest.run("acl check logs --role eng", status=1)
    admin.run("acl grant guest logs --role eng")
    assert guest.json("acl check logs --role eng/web")[0]["is_allowed"]
    assert guest.run("logs site") == "site-0| site\nsite-0| ready\n"
    admin.run("acl revoke guest --role eng")
    assert guest.json("acl list") == []
    guest.run("logout")
    assert "quorate login" in guest.run("ps", status=2)


@pytest.mark.long
def test_rotation_keeps_the_previous_secret_only_during_the_overlap(shared):
    web = shared.web
    previous = f"ps --credentials {web.home.parent / 'web-team'}"
    web.run("user rotate web-team")
    assert web.json("ps") == web.json(previous) != []
    web.run("user rotate web-team --overlap 0")
    assert "WRONG_SECRET" in web.run(previous, status=1)
    assert web.json("ps")


@pytest.mark.long
def test_agent_switches_from_a_credentials_file_to_a_token_and_keeps_its_task(shared, tmp_path):
    admin, web, embedded = shared.admin, shared.web, shared.cluster.embedded
    started = []

    def restart_agent(*flags):
        stop_all(started)
        arguments = [
            *("--masters", ",".join(embedded.addresses), "--hostname", "extra", *flags),
            *("--work-dir", str(embedded.directory / "extra"), "--backend", "process"),
            *("--listen", "127.0.0.1:0", "--resources", "cpus:1;mem:1GiB;disk:1GiB"),
            *("--attributes", "rack:extra"),
        ]
        started.append(Child("extra", "agent", arguments, tmp_path / f"{len(started)}.log"))
        started[-1].start()
        wait_for(lambda: "registered " in started[-1].log.read_text(), "the registration")

    try:
        restart_agent("--credentials", embedded.target.credentials)
        web.run("run --detach --name kept --constraint rack==extra --shell", SLEEPER)
        pid = shared.cluster.running("kept-0")["pid"]
        token = admin.json(f"token create --uses 1 --out {tmp_path / 'token'}")["token_id"]
        restart_agent("--join-token-file", str(tmp_path / "token"))
        assert {each["token_id"]: each["uses"] for each in admin.json("token list")}[token] == 1
        admin.run("token remove", token)
        restart_agent()
        assert web.run("logs kept-0") == "ready\n"
        assert shared.cluster.running("kept-0")["pid"] == pid
        web.run("kill kept-0")
        wait_for(lambda: shared.cluster.task("kept-0")["state"] == "KILLED", "the kill")
    finally:
        stop_all(started)


@pytest.mark.long
def test_developer_attaches_to_its_task(shared):
    shared.web.run("run --detach --name echo --stdin head -n 1")
    shared.cluster.running("echo-0")
    assert shared.web.run("attach echo-0", stdin="typed\n") == "typed\n"
    assert shared.admin.json("audit -n 1")[0]["text"].endswith(": attach")


@pytest.mark.long
def test_kerberos_user_reaches_an_agent_that_has_no_keytab(tmp_path, monkeypatch):
    (tmp_path / "realm").mkdir()
    with running_realm(tmp_path / "realm") as realm:
        settings = (f"kerberos_keytab={realm.keytab}",)
        with secure_cluster(tmp_path / "cluster", settings=settings) as cluster:
            name, user = "web-team", User(tmp_path / "web")
            assert cluster.quorate("user", "add", name, "--kerberos").returncode == 0
            assert cluster.quorate("acl", "grant", name, "developer", "--role=eng").returncode == 0
            monkeypatch.setenv("KRB5CCNAME", realm.log_in(name))
            context = user.json(f"login --kerberos --masters {cluster.embedded.addresses[0]}")
            assert (context["principal"], context["role"]) == (name, "eng")
            assert user.run("run echo hello") == user.run("logs echo-0") == "hello\n"


def test_developer_kills_its_own_task(shared):
    shared.web.run("kill site-0")
    wait_for(lambda: shared.cluster.task("site-0")["state"] == "KILLED", "the kill")
    assert shared.web.run("logs site-0").startswith("site\n")
