"""A standalone log under a service manager: notifications, health, doctor and scheduled backups."""

import json
import os
import socket
import subprocess
import sys

import httpx

from quorate.cli.dev.processes import free_ports
from tests.support.clusters import WAIT_S_MAX, wait_for
from tests.support.shell import run_quorate


def test_member_reports_its_state_and_its_scheduled_backup_can_be_restored(tmp_path):
    address, metrics = (f"127.0.0.1:{port}" for port in free_ports(2))
    flags = ["--listen", address, "--metrics", metrics, "--data-dir", tmp_path / "data"]
    flags += ["--insecure", "--set", f"backup_dir={tmp_path}/backups"]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        name = f"quorate-unattended-{os.getpid()}"
        systemd.bind(f"\0{name}")
        systemd.settimeout(WAIT_S_MAX)
        environment = os.environ | {"NOTIFY_SOCKET": f"@{name}"}
        member = subprocess.Popen([sys.executable, "-m", "rlog", *flags], env=environment)
        try:
            assert systemd.recv(4096).startswith(b"READY=1\nSTATUS=")
            [backup] = wait_for(lambda: list(tmp_path.glob("backups/*.backup")), "a backup")
            for path in ("health", "ready"):
                url = f"http://{metrics}/{path}"
                assert httpx.get(url, trust_env=False, timeout=WAIT_S_MAX).text == "ok\n"
            page = httpx.get(f"http://{metrics}/metrics", trust_env=False, timeout=WAIT_S_MAX).text
            assert "\nquorate_log_backup_timestamp_seconds " in page
            target = ("--only", "cluster", "--masters", address, "--insecure")
            checks = json.loads(run_quorate(tmp_path, "doctor", *target, "-o", "json").stdout)
        finally:
            member.terminate()
            assert member.wait(WAIT_S_MAX) == 0
        while not systemd.recv(4096).startswith(b"STOPPING=1"):
            pass

    statuses = {each["name"]: each["status"] for each in checks}
    assert (statuses["security"], statuses["backups"]) == ("warning", "ok")
    assert "agents" not in statuses
    place = ("--data-dir", str(tmp_path / "restored"), "--listen", address)
    restored = run_quorate(tmp_path, "log", "restore", str(backup), *place)
    assert restored.returncode == 0, restored.stderr
