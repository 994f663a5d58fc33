"""`quorate dev`: a cluster in the foreground that other commands find by themselves."""

import json
import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from protocol.credentials import load_credentials
from tests.support.clusters import SLEEPER, wait_for
from tests.support.shell import Command, processes_in, run_quorate, running_quorate


@pytest.fixture
def dev(tmp_path: Path) -> Iterator[Command]:
    home = tmp_path / "home"
    home.mkdir()
    with running_quorate(home, "dev", "--masters", "1", "--agents", "1") as dev:
        dev.wait_for_text("Press ctrl-C to stop the cluster.")
        yield dev


def check_secure_and_usable(dev: Command, home: Path) -> None:
    checks = json.loads(run_quorate(home, "doctor", "--only", "cluster", "-o", "json").stdout)
    statuses = [each["status"] for each in checks if each["name"] in ("access", "security")]
    assert statuses == ["ok"] * 3, checks
    credentials = load_credentials(re.search(r"QUORATE_CREDENTIALS=(\S+)", dev.said)[1])
    console, *apis = re.findall(r"http://\S+", dev.said)
    with httpx.Client(trust_env=False, timeout=60, follow_redirects=True) as client:
        assert client.get(console).headers["content-type"].startswith("text/html")
        for url in apis:
            assert client.get(url).status_code == 401
            assert client.get(url, auth=("operator", credentials.secret_of("operator"))).is_success


def test_dev_cluster_is_found_and_ends_with_all_its_tasks(dev: Command, tmp_path: Path) -> None:
    home = tmp_path / "home"
    ran = run_quorate(
        home, "run", "--name", "left", "--disk", "1MiB", "-d", "--shell", "--", SLEEPER
    )
    assert ran.returncode == 0, ran.stderr
    (name,) = ran.stdout.splitlines()

    def look() -> list[int]:
        tasks = json.loads(run_quorate(home, "ps", "-o", "json").stdout)
        return [task["pid"] for task in tasks if task["state"] == "RUNNING"]

    (pid,) = wait_for(look, f"{name} to run")
    assert len(re.findall(r"API\): +http://127.0.0.1:\d+/v", dev.said)) == 2
    for group in ("service", "cron"):
        assert run_quorate(home, group, "list", "-o", "json").stdout.strip() == "[]"
    check_secure_and_usable(dev, home)
    second = run_quorate(home, "dev")
    assert second.returncode == 1
    assert second.stderr.startswith("quorate: a dev cluster is already running at 127.0.0.1:")

    assert dev.interrupt(signal.SIGINT) == 0
    assert dev.said.splitlines()[-1].startswith("files and logs are left in ")
    assert not Path(f"/proc/{pid}").exists()
    assert processes_in(home, dev.process.pid) == []
    assert not (home / ".quorate" / "dev.json").exists()
    lost = run_quorate(home, "ps")
    assert lost.returncode == 2
    assert lost.stderr.startswith("quorate: no credentials for 127.0.0.1:7000: ")


def test_dev_cluster_ends_whole_though_nobody_reads_what_it_says(tmp_path: Path) -> None:
    home = tmp_path / "home"
    home.mkdir()
    readable, writable = os.pipe()
    with running_quorate(home, "dev", "--masters", "1", "--agents", "1", stdout=writable) as dev:
        os.close(writable)
        assert os.read(readable, 8) == b"starting"
        os.close(readable)
        assert dev.wait() == 1
        assert dev.said == ""
        assert processes_in(home, dev.process.pid) == []
