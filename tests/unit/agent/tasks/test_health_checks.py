"""Questions to tasks: none before it is known what runs, and answers that are the tasks' own."""

import asyncio
import os
import socket
import ssl
import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from agent.containerizer.native import NativeContainerizer
from agent.core.state import TaskRecord
from agent.core.tasks import AcceptLaunch, ContainerStarted
from agent.metrics_hooks import NullAgentHooks
from agent.tasks.health_checks import CheckRunner
from protocol.messages.values import Check, CheckKind
from tests.unit.agent.core.harness import CoreHarness, launch_of
from tests.unit.agent.descriptors import no_descriptors

END_S_MAX = 10.0  # only ever spent by a test that fails
KEY_AND_CERTIFICATE = """-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgXTJDTT0Mw+R2uuSF
XRYO/3r2bj0cC5WgjS0BcbSeaNuhRANCAATBy/InT/97GwTmaFT0KQ/7BNzVAo31
YA8ofc5jbc6Tnu7UkT3EdeklcvH69Q2shgpeHhNVmY0h2jkEO008gWjB
-----END PRIVATE KEY-----
-----BEGIN CERTIFICATE-----
MIIBfzCCASWgAwIBAgIUY1QAPw0re5uuzkAuCkdCxBGIb8swCgYIKoZIzj0EAwIw
FDESMBAGA1UEAwwJbG9jYWxob3N0MCAXDTI2MTIyMzIwMTE0OVoYDzIxMjYxMTI5
MjAxMTQ5WjAUMRIwEAYDVQQDDAlsb2NhbGhvc3QwWTATBgcqhkjOPQIBBggqhkjO
PQMBBwNCAATBy/InT/97GwTmaFT0KQ/7BNzVAo31YA8ofc5jbc6Tnu7UkT3Edekl
cvH69Q2shgpeHhNVmY0h2jkEO008gWjBo1MwUTAdBgNVHQ4EFgQUWdEf0uqhz89z
oYaaq9cq0P2dm+0wHwYDVR0jBBgwFoAUWdEf0uqhz89zoYaaq9cq0P2dm+0wDwYD
VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNIADBFAiAS5KgOdmFLddyXm3BoLqJ/
LOhvQadapV1i/jOQUf3JmAIhAM6smfjAq+fqwyJT7qgsmDzJMzWcGy2s3zZUejwm
fH75
-----END CERTIFICATE-----
"""
WRONG_S = 0.05  # in which a question that does not wait is answered


def record_of(*checks: Check) -> TaskRecord:
    """A task that is this process."""
    life, launch = CoreHarness(), launch_of(1, "t1")
    description = replace(launch.description, checks=checks)
    life.give(AcceptLaunch(replace(launch, description=description)))
    life.give(ContainerStarted(1, os.getpid(), 7))
    return life.state.tasks[1]


def make_check_runner(work_dir: Path, host: str = "127.0.0.1") -> CheckRunner:
    containerizer = NativeContainerizer(str(work_dir), time.time_ns, "process")
    return CheckRunner(containerizer, NullAgentHooks(), lambda: host)


@pytest.mark.parametrize("kind", [CheckKind.TCP, CheckKind.HTTP])
@pytest.mark.parametrize(
    ("listening", "advertised", "passes"),
    [
        ("127.0.0.1", "127.0.0.2", True),
        ("127.0.0.2", "127.0.0.2", True),
        ("127.0.0.3", "127.0.0.2", False),
        ("127.0.0.2", "127.0.0.1", False),
    ],
)
def test_a_port_check_tries_loopback_and_then_the_advertised_host(
    tmp_path, kind, listening, advertised, passes
):
    async def answer(reader, writer):
        await reader.read(4096)
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        writer.close()

    async def check():
        async with await asyncio.start_server(answer, listening, 0) as server:
            check_runner = make_check_runner(tmp_path, advertised)
            check_runner.open()
            port = server.sockets[0].getsockname()[1]
            return await check_runner.run(record_of(Check(kind, port=port)), 0)

    error = asyncio.run(check())
    assert error == "" if passes else "127.0.0.1" in error


def test_questions_wait_until_containers_are_taken_back(tmp_path: Path) -> None:
    record = record_of(Check(CheckKind.COMMAND, command=("true",)))

    async def ask_early() -> str | None:
        check_runner = make_check_runner(tmp_path)
        early = asyncio.create_task(check_runner.run(record, 0))
        await asyncio.wait({early}, timeout=WRONG_S)
        assert not early.done(), "it was asked too early"
        assert await check_runner.run(record, 0) is None, "it was asked twice at once"
        check_runner.open()
        return await early

    assert asyncio.run(ask_early()) == "the task is not running"


def test_many_questions_are_asked_one_after_the_other(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("agent.tasks.health_checks.COMMAND_PAUSE_S", 3600.0)
    check = Check(CheckKind.COMMAND, command=("true",))
    record = record_of(check, check)

    async def ask_both() -> None:
        check_runner = make_check_runner(tmp_path)
        check_runner.open()
        second = asyncio.create_task(check_runner.run(record, 1))
        first = asyncio.create_task(check_runner.run(record, 0))
        done, waiting = await asyncio.wait({first, second}, timeout=WRONG_S)
        assert (done, waiting) == ({second}, {first})
        first.cancel()

    asyncio.run(ask_both())


def test_task_is_not_blamed_for_what_its_agent_lacks(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as service:
        record = record_of(Check(CheckKind.TCP, port=service.getsockname()[1]))

        async def ask_twice() -> list[str | None]:
            check_runner = make_check_runner(tmp_path)
            check_runner.open()
            with no_descriptors():
                answers = [await check_runner.run(record, 0)]
            return [*answers, await check_runner.run(record, 0)]

        assert asyncio.run(ask_twice()) == [None, ""]


def test_server_that_keeps_its_connections_costs_nothing(tmp_path: Path) -> None:
    """Nobody waits for it to agree to the end, of which it may have many."""
    (tmp_path / "both.pem").write_text(KEY_AND_CERTIFICATE)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "both.pem")

    def serve(service: socket.socket) -> None:
        link = tls.wrap_socket(service.accept()[0], server_side=True)
        link.recv(4096)
        link.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        with socket.socket(fileno=link.detach()) as plain:
            plain.settimeout(END_S_MAX)
            with suppress(ConnectionResetError):
                while plain.recv(4096):
                    continue

    async def run(service: socket.socket) -> str | None:
        record = record_of(Check(CheckKind.HTTPS, port=service.getsockname()[1]))
        check_runner = make_check_runner(tmp_path)
        check_runner.open()
        serving = asyncio.create_task(asyncio.to_thread(serve, service))
        answer = await check_runner.run(record, 0)
        await serving
        return answer

    with socket.create_server(("127.0.0.1", 0)) as service:
        assert asyncio.run(run(service)) == ""
