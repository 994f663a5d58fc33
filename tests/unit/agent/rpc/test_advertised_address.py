"""The agent advertises an address that it has and listens on."""

import asyncio

import pytest

from agent.rpc import advertised_address
from agent.rpc.advertised_address import AdvertisedAddress, choose_host


@pytest.mark.parametrize(
    ("current", "candidates", "chosen"),
    [
        ("10.0.0.1", [], "10.0.0.1"),
        ("10.0.0.1", ["10.0.0.2"], "10.0.0.2"),
        ("10.0.0.1", ["10.1.0.1", "10.0.0.1"], "10.0.0.1"),
        ("10.0.0.1", ["127.0.0.1"], "10.0.0.1"),
        ("10.0.0.1", ["127.0.0.1", "10.0.0.2"], "10.0.0.2"),
        ("127.0.0.1", ["127.0.0.1", "fd00::2"], "fd00::2"),
        ("fd00::2", ["fe80::1"], "fd00::2"),
        ("host-name", ["10.0.0.2"], "10.0.0.2"),
        ("host-name", ["::1"], "::1"),
    ],
)
def test_host_is_chosen_among_the_connections(current, candidates, chosen):
    assert choose_host(current, candidates) == chosen


def test_change_to_ipv6_is_registered_and_listened_on(monkeypatch):
    monkeypatch.setattr(advertised_address, "CHECK_INTERVAL_S", 0)

    async def main():
        events = asyncio.Queue()

        class FakeServer:
            async def stop(self):
                events.put_nowait("stop")

            async def start(self, host, port):
                events.put_nowait((host, port))

        address = AdvertisedAddress("10.0.0.1", 7100, lambda: ["fd00::2"])
        following = asyncio.create_task(
            address.follow(FakeServer(), "0.0.0.0", lambda: events.put_nowait(address.refresh()))
        )
        assert [await events.get() for _ in range(3)] == ["[fd00::2]:7100", "stop", ("::", 7100)]
        following.cancel()

    asyncio.run(main())
