"""Real daemons outlive the rotation of their secrets, and a restore that forgets an agent."""

import json
import os
import shutil
import signal

import pytest

from quorate.cli.dev.processes import Child, free_ports, stop_all
from tests.integration.encryption.daemons import (
    ADMIN_SECRET,
    CREDENTIALS,
    MASTER_SECRET,
    Daemons,
)
from tests.support.clusters import is_alive, wait_for

pytestmark = pytest.mark.long

LISTINGS = ("service list", "cron list", "batch list", "aurora job list", "elastic list")


def start(daemons, name, *arguments):
    child = Child(name, "quorate.cli", arguments, daemons.directory / f"{name}.log")
    daemons.callback(stop_all, [child])
    child.start()
    return child


def succeeds(daemons, *arguments):
    return wait_for(lambda: daemons.attempt(*arguments).returncode == 0 or None, str(arguments))


def listed(daemons, noun):
    return json.loads(daemons.attempt(noun, "-o", "json").stdout or "[]")


def test_schedulers_follow_their_file_while_a_master_is_down(tmp_path):
    with Daemons(tmp_path, 3) as daemons:
        path, kinds = str(tmp_path / "scheduler"), [each.split()[0] for each in LISTINGS]
        daemons.quorate("user", "add", "scheduler", "--out", path)
        daemons.quorate("acl", "grant", "scheduler", "admin")
        access = ("--masters", ",".join(daemons.masters), "--credentials", path)
        children = [
            start(daemons, kind, kind, "serve", "--listen", f"127.0.0.1:{port}", *access)
            for kind, port in zip(kinds, free_ports(len(kinds)), strict=True)
        ]
        for listing in LISTINGS:
            succeeds(daemons, *listing.split())
        dns = f"127.0.0.1:{free_ports(1)[0]}"
        discover = start(daemons, "discover", "service", "discover", "--dns", dns, *access)
        wait_for(lambda: "publishing" in discover.log.read_text(), "discovery")
        daemons.children["m2"].kill()
        daemons.quorate("user", "rotate", "scheduler", "--overlap", "0", "--out", f"{path}.next")
        os.unlink(path)
        for child in children:
            wait_for(lambda c=child: "write the new one" in c.log.read_text(), "the remedy")
            os.kill(child.pid, signal.SIGHUP)
        os.replace(f"{path}.next", path)
        for listing in LISTINGS:
            succeeds(daemons, *listing.split(), "--credentials", path)
        wait_for(
            lambda: [each["state"] for each in listed(daemons, "frameworks")] == ["connected"] * 5,
            "the subscriptions",
        )
        assert all(child.is_running for child in (*children, discover))


def test_masters_agent_and_log_follow_their_file(tmp_path):
    with Daemons(tmp_path, 3) as daemons:
        text = CREDENTIALS.replace(MASTER_SECRET, "m" * 20).replace(ADMIN_SECRET, "a" * 20)
        daemons.write_private("credentials", text)
        for name in daemons.children:
            daemons.wait_for_log(name, "secret reloaded")
        # A restarted master knows only the new secrets, and the quorum then depends on it.
        for name in ("m0", "m1"):
            daemons.children[name].kill()
            daemons.children[name].start()
        daemons.children["m2"].kill()
        assert daemons.quorate("run", "--", "echo", "served") == "served\n"
        succeeds(daemons, "log", "status", "--masters", daemons.log)


def test_late_agent_returns_after_a_restore_and_its_unknown_task_is_killed(tmp_path):
    with Daemons(tmp_path, 1) as daemons:
        (address,), master, token = daemons.masters, daemons.children["m0"], f"{tmp_path}/token"
        stop_all([daemons.children["agent"]])
        daemons.quorate("user", "add", "someone")
        daemons.quorate("log", "backup", "-o", f"{tmp_path}/backup")
        daemons.quorate("token", "create", "--out", token)
        config = tmp_path / "agent.toml"
        config.write_text(
            f'masters = ["{address}"]\nlisten = "{daemons.agent}"\nwork_dir = "{tmp_path}/late"\n'
            f'join_token_file = "{token}"\nbackend = "process"\n'
        )
        start(daemons, "late", "agent", "--config", str(config))
        daemons.quorate("run", "--detach", "--name", "stray", "--shell", "echo $$; exec sleep 600")
        pid = int(wait_for(lambda: daemons.attempt("logs", "stray-0").stdout, "the task"))
        master.kill()
        shutil.rmtree(tmp_path / "m0")
        place = ("--data-dir", f"{tmp_path}/m0", "--listen", address, "--peers", address)
        daemons.quorate("log", "restore", f"{tmp_path}/backup", *place)
        master.start()

        def is_reported(*arguments):
            return "agent identity" in daemons.attempt("doctor", "--only", *arguments).stdout

        sides = (("cluster",), ("host", "--config", str(config)))
        wait_for(lambda: all(is_reported(*side) for side in sides), "doctor's reports")
        assert is_alive([pid])
        daemons.quorate("token", "create", "--out", f"{token}.next")
        os.replace(f"{token}.next", token)
        wait_for(lambda: not is_alive([pid]), "the end of the unknown task")
        assert not any(is_reported(*side) for side in sides)
