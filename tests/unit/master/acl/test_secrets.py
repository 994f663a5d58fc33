"""The masters' secrets: their access rules, encryption, delivery to agents and key rotation."""

import asyncio
from pathlib import Path

import pytest

from master.core import snapshot
from master.core.acl.event_filter import show_event
from master.core.acl.rights import Rights
from master.core.acl.visibility import show_description
from master.core.events import EncryptedSecret, RuleSet, SecretSet, TaskLaunched
from master.core.secrets import changes
from master.core.settings import Settings
from master.core.state import State
from protocol.messages import operator as wire
from protocol.messages.agent import FetchSecret, LaunchTasks, SecretFetched
from protocol.messages.framework import LaunchTask, Updates
from protocol.messages.values import Container, SecretVariable, TaskFile, TaskState
from protocol.security.secrets_key import SecretsKey, SecretsKeyError, new_key_entry, parse_key_file
from quorate.testing.cluster import SECRETS_KEY
from rlog.core.versions import needed_by
from schedulers.secret_versions import secret_versions
from tests.unit.master.acl.secured import play, rule, secured, task

VALUE = b"correct horse battery staple"
USES_DB = Container(secret_variables=(SecretVariable("PASSWORD", "db"),), secrets=("absent",))


async def start_task(cluster, role="web"):
    """Run a task that uses the secret `db`, and return a function that fetches as its agent."""
    await cluster.join("a1")
    agent, _ = await cluster.register("a1")
    scheduler, _ = await cluster.subscribe("admin", role)
    status = await cluster.launch(scheduler, agent, task("t", container=USES_DB))

    async def fetch(name="db", client=agent, launch=status.launch):
        client.send(FetchSecret(launch, name, status.framework_id, "t"))
        return await client.take(lambda each: isinstance(each, SecretFetched))

    return fetch


@secured()
async def test_developer_manages_only_the_secrets_of_its_role(cluster):
    web = await cluster.add_user("web-team", ("developer", "web"))
    runner = await cluster.add_user("runner", ("run", "web/shop"))
    admin = await cluster.connect("admin")
    await web.do(wire.SetSecret(0, "web", "db", VALUE), wire.SetSecret(0, "web/blog", "a/b", b""))
    await admin.do(wire.SetSecret(0, "data", "db", VALUE), wire.SetSecret(0, "", "ca", VALUE))
    for client, role in ((web, "data"), (web, ""), (runner, "web/shop")):
        assert (await client.ask(wire.SetSecret(0, role, "db", b"x"))).reason == "PERMISSION_DENIED"

    async def names(client):
        return [(each.role, each.name) for each in (await client.ask(wire.ListSecrets())).secrets]

    assert await names(web) == [("", "ca"), ("web", "db"), ("web/blog", "a/b")]
    assert await names(runner) == [("", "ca"), ("web", "db")]
    await web.do(wire.RemoveSecret(0, "web", "db"))
    records = (await admin.ask(wire.ListAudit(principal="web-team"))).records
    assert [(each.action, each.role, each.text) for each in records[::2]] == [
        ("secret", "web", "set secret db of role web to version 1"),
        ("secret", "web", "removed secret db of role web"),
    ]


@secured()
async def test_version_changes_exactly_when_a_role_gets_another_value(cluster):
    admin, seen = await cluster.connect("admin"), []
    for request in (
        wire.SetSecret(0, "web", "db", b"one"),
        wire.SetSecret(0, "web", "db", b"one"),
        wire.SetSecret(0, "web/shop", "db", b"two"),
        wire.SetSecret(0, "web", "db", b"three"),
        wire.RemoveSecret(0, "web/shop", "db"),
    ):
        await admin.do(request)
        seen.append(await secret_versions(admin, "web/shop"))
    assert seen == [{"db": version} for version in (1, 1, 2, 2, 3)]


@secured()
async def test_agent_gets_only_the_secrets_of_its_own_tasks(cluster):
    admin = await cluster.connect("admin")
    await admin.do(wire.SetSecret(0, "web", "db", VALUE), wire.SetSecret(0, "web", "other", VALUE))
    fetch = await start_task(cluster, "web/shop")
    assert (await fetch()).value == VALUE
    assert (await fetch("absent")).is_missing
    await cluster.join("a2")
    stranger, _ = await cluster.register("a2")
    for answer in (await fetch("other"), await fetch(client=stranger), await fetch(launch=99)):
        assert answer.error and not answer.value
    stored = [path for path in Path(cluster._directory).rglob("*") if path.is_file()]
    contents = [snapshot.dump(cluster.state), *(path.read_bytes() for path in stored)]
    assert any(cluster.state.secrets.get("web", "db").ciphertext in each for each in contents[1:])
    assert not any(VALUE in each for each in contents)


def test_value_needs_tls_in_both_directions(monkeypatch):
    async def scenario(cluster):
        admin = await cluster.connect("admin")
        await admin.do(wire.SetSecret(0, "web", "db", VALUE))
        fetch = await start_task(cluster)
        monkeypatch.setattr("protocol.transport.sockets.is_simulated", lambda: False)
        answer = await fetch()
        assert "no TLS" in answer.error and not answer.value
        assert (await fetch("absent")).is_missing  # The agent may still use its `secrets_dir`.
        assert "TLS" in (await admin.ask(wire.SetSecret(0, "web", "db", b"new"))).text

    play(scenario)


@secured(masters=3)
async def test_rotation_keeps_values_and_versions_across_a_failover(cluster):
    admin, hosts = await cluster.connect("admin"), list(cluster._daemons)
    await admin.do(*(wire.SetSecret(0, "web", f"large-{n}", bytes(60_000)) for n in range(7)))
    await admin.do(wire.SetSecret(0, "web", "db", VALUE))
    versions, line = await secret_versions(admin, "web"), new_key_entry()
    [new] = parse_key_file(line, "")
    assert (await admin.ask(wire.RotateSecretsKey(0, new))).reason == "NO_SECRETS_KEY"
    for host in hosts:
        cluster.key_file(host).write_text(f"{SECRETS_KEY}\n{line}")
    assert "encrypted 5 secrets" in await admin.do(wire.RotateSecretsKey(0, new))
    assert "encrypted 3 secrets" in await admin.do(wire.RotateSecretsKey(0, new))
    assert (await admin.ask(wire.ShowSecretsKeys())).uses == (wire.KeyUse(new, 8),)
    for host in hosts:
        cluster.key_file(host).write_text(line)
    cluster.kill(await cluster.leading_master())
    await asyncio.sleep(5)
    assert await secret_versions(await cluster.connect("admin"), "web") == versions
    assert (await (await start_task(cluster))()).value == VALUE


@secured()
async def test_master_with_a_wrong_key_says_so_and_recovers_without_a_restart(cluster):
    admin, host = await cluster.connect("admin"), await cluster.leading_master()
    await admin.do(wire.SetSecret(0, "web", "db", VALUE))
    fetch, master = await start_task(cluster), cluster._daemons[host]
    cluster.key_file(host).write_text(new_key_entry())
    [check] = master.diagnose()
    assert check.status == "error" and "1 secret cannot be decrypted" in check.text
    assert "copy the cluster's key file" in (await fetch()).error
    assert (await admin.ask(wire.SetSecret(0, "web", "new", b"x"))).reason == "NO_SECRETS_KEY"
    cluster.key_file(host).write_text(SECRETS_KEY)
    assert (await fetch()).value == VALUE
    cluster.key_file(host).unlink()
    assert [each.status for each in master.diagnose()] == ["error"]


@secured()
async def test_agent_of_an_older_release_gets_no_task_that_it_would_run_incompletely(cluster):
    await (await cluster.connect("admin")).do(wire.SetSecret(0, "web", "db", VALUE))
    await cluster.join("a1")
    await cluster.register("a1", isolation=())
    scheduler, _ = await cluster.subscribe("admin", "web")
    for container in (
        Container(secret_variables=USES_DB.secret_variables),
        Container(files=(TaskFile("a.conf", b"text"),)),
        Container(secrets=("db",)),
        Container(secrets=("tls/key",)),
    ):
        answer = await scheduler.accept(LaunchTask(task("t", container=container)))
        assert answer.refused == "NOT_PERMITTED" and "upgrade the agent" in answer.text
    from_directory = Container(secrets=("key",))
    assert not (await scheduler.accept(LaunchTask(task("t", container=from_directory)))).refused


@secured()
async def test_pending_launch_is_dropped_if_its_agent_returns_with_an_older_release(cluster):
    await cluster.join("a1")
    agent, _ = await cluster.register("a1")
    scheduler, _ = await cluster.subscribe("admin", "web")
    assert not (await scheduler.accept(LaunchTask(task("t", container=USES_DB)))).refused
    agent.peer.close()
    await asyncio.sleep(0.1)
    agent, _ = await cluster.register("a1", isolation=())
    [status] = (await scheduler.take(lambda each: isinstance(each, Updates))).statuses
    assert status.state is TaskState.DROPPED and "upgrade the agent" in status.message
    await asyncio.sleep(20)
    assert not any(isinstance(each, LaunchTasks) for each in agent.inbox)


def test_new_fields_and_the_new_action_need_log_version_3():
    files = Container(files=(TaskFile("a.conf", b"text"),))
    events = [TaskLaunched(description=task("t", container=each)) for each in (USES_DB, files)]
    events += [SecretSet(), RuleSet(rule("a", "secret")), RuleSet(rule("a", "developer"))]
    assert [needed_by([each], snapshot.SINCE) for each in events] == [3, 3, 3, 3, 2]


def test_sub_roles_share_the_limits_of_their_top_level_role():
    state = State()

    def store(role, name, size_bytes):
        command = changes.StoreSecret(role, name, "key", name.encode().ljust(size_bytes))
        outcome = changes.decide_store(state, command, 0, Settings())
        for event in getattr(outcome, "events", ()):
            changes.apply_set(state, event)
        return getattr(outcome, "text", "")

    assert not any(store(f"web/{n}", "a", 1 << 20) for n in range(4))
    assert "role web and its sub-roles" in store("web", "b", 1)
    assert not store("web/0", "a", 10)
    assert not any(store("data", f"s{n}", 1) for n in range(changes.ROLE_SECRETS_MAX))
    assert "1000 secrets" in store("data/more", "a", 1)
    assert "secret '../a'" in store("web", "../a", 1)


def test_viewer_sees_no_ciphertext_and_no_inline_content():
    viewer = Rights("viewer", [{"web": rule("viewer", "viewer", "web")}])
    own, other = (SecretSet(EncryptedSecret(role, "db", 1, b"x")) for role in ("web", "data"))
    assert show_event(State(), viewer, own).secret == EncryptedSecret("web", "db", 1)
    assert show_event(State(), viewer, other) is None
    described = task("t", container=Container(files=(TaskFile("a.conf", b"text"),)))
    assert show_description(viewer, "web", described).container.files[0].content == b"[hidden]"


@pytest.mark.parametrize("value", [b"", b"\x80\0", bytes(63), bytes(64), VALUE])
def test_ciphertext_is_valid_only_for_its_role_and_name(value):
    key = SecretsKey(bytes(32))
    ciphertext = key.encrypt("web", "a/b", value)
    assert key.decrypt("web", "a/b", ciphertext) == value
    assert len(ciphertext) % 64 == 16
    for role, name in (("data", "a/b"), ("web", "b"), ("web/a", "b")):
        with pytest.raises(SecretsKeyError):
            key.decrypt(role, name, ciphertext)


def test_error_about_a_key_file_quotes_no_key():
    with pytest.raises(SecretsKeyError, match=r"^keys:2: expected a key of 64 hexadecimal digits$"):
        parse_key_file(f"# comment\n{SECRETS_KEY[1:]}\n", "keys")
