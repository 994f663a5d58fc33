"""Names of servers: asked for by threads, or by who wants them where there are none."""

import threading

import pytest

from agent.fetcher import dns
from agent.fetcher.cancellation import Cancellation

HERE = ("127.0.0.1", 80)


def test_machine_without_threads_finds_addresses_however_often_it_is_asked(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def refuse(thread: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    with monkeypatch.context() as patched:
        patched.setattr(threading.Thread, "start", refuse)
        for _ in range(dns.RESOLVER_THREADS_MAX + 1):
            assert dns.find_addresses(HERE, Cancellation())[0][4] == HERE
    begun: list[threading.Thread] = []
    start = threading.Thread.start

    def note(thread: threading.Thread) -> None:
        begun.append(thread)
        start(thread)

    monkeypatch.setattr(threading.Thread, "start", note)
    assert dns.find_addresses(HERE, Cancellation())[0][4] == HERE
    assert begun
