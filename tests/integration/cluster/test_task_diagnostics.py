"""A real agent gives tasks a normal environment, and names the causes of their troubles."""

import asyncio
import socket
from pathlib import Path

import pytest

from protocol.messages.values import TaskReason, TaskState
from protocol.resources import parse_resources
from tests.support.containers import PYTHON, needs_root
from tests.support.netns import run_apart
from tests.support.scripted_master import cluster, until

pytestmark = needs_root


def test_environment_tmp_ports_and_oom_kills(tmp_path: Path) -> None:
    work = tmp_path / "work"
    options = ("--backend", "native", "--set", "usage_interval_s=0.1")

    async def act() -> None:
        async with cluster(work, *options, "--set", "disk_interval_s=0.1") as (master, _):
            registration = await master.registration()
            if "ports" not in registration.isolation:
                pytest.skip("this host cannot restrict ports")
            assert registration.busy_ports == parse_resources("ports:[31000-31000]")

            checks = (
                '[ "$USER $LOGNAME" = "$(id -un) $(id -un)" ]',
                '[ "$(locale charmap)" = UTF-8 ]',
                'getent hosts "$(hostname)" | grep -q "^$QUORATE_AGENT_HOST "',
            )
            master.launch(1, "environment", " && ".join(checks))
            await master.status(1, TaskState.FINISHED)

            listen = "import socket; socket.socket().bind((str(), 8080))"
            master.launch(2, "bind", f"{PYTHON} -c '{listen}'")
            assert "use --ports and $PORT0" in (await master.status(2, TaskState.FAILED)).message

            fill = "exec 3>/tmp/f; rm /tmp/f; head -c 2M /dev/zero >&3; sleep 600"
            master.launch(3, "disk", fill, resources="cpus:0.5;mem:64MiB;disk:1MiB")
            assert (await master.status(3, TaskState.FAILED)).reason is TaskReason.DISK_LIMIT
            await until(lambda: not any((work / "roots").iterdir()))

            hog = "dd if=/dev/zero of=/dev/null bs=200M count=1; sleep 600"
            master.launch(4, "hog", hog, resources="cpus:1;mem:48MiB")
            await until(lambda: any(s.reason is TaskReason.MEMORY_LIMIT for s in master.statuses))
            notice = next(s for s in master.statuses if s.reason is TaskReason.MEMORY_LIMIT)
            assert notice.state is TaskState.RUNNING
            assert notice.message.startswith("the kernel killed a child process: out of memory")

    def body(outside: object) -> None:
        with socket.create_server(("127.0.0.1", 31000)):
            asyncio.run(act())

    run_apart(body)
