"""A server's CPU time and memory per connection when many agents connect at once."""

import argparse
import asyncio
import multiprocessing
import random
import resource
import time

import psutil
import structlog
import uvloop

from protocol.credentials import Credential, Credentials
from protocol.messages.link import LinkRole
from protocol.security.handshake import LinkIdentity
from protocol.security.tls_settings import TlsSettings
from protocol.transport.reconnecting_client import ReconnectingClient
from protocol.transport.server import Server, ServerConfig
from quorate.cli.dev.processes import end_with_parent
from tests.bench.cluster.bench_link import HOST, Echo
from tests.bench.measure import percentile

TICK_S = 0.01
# One process stands in for all agents. With more at once, it would miss its own timeouts.
CONNECTING_MAX = 500
PATIENCE_S = 300.0


def prepare(has_tls):
    """Prepare this process, and return the credentials."""
    end_with_parent()
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return Credentials({"agent": Credential("secret")}, tls=TlsSettings(disable_tls=not has_tls))


def run_agents(port, count, has_tls):
    identity = LinkIdentity(LinkRole.AGENT, "agent", "agent", prepare(has_tls))

    async def connect():
        loop, rng = asyncio.get_running_loop(), random.Random(1)
        connecting = []
        for _ in range(count):
            connecting.append(ReconnectingClient(f"{HOST}:{port}", identity, Echo(), rng))
            connecting[-1].start()
            while len(connecting) >= CONNECTING_MAX:
                await asyncio.sleep(TICK_S)
                connecting = [client for client in connecting if client.peer is None]
        await loop.create_future()

    uvloop.run(connect())


def run_server(count, has_tls):
    config = ServerConfig("bench", "bench", prepare(has_tls), connections_per_ip_max=16_384)

    async def serve():
        server, own = Server(config, {LinkRole.AGENT: Echo()}), psutil.Process()
        port = await server.start(HOST, 0)
        agents = multiprocessing.Process(
            target=run_agents, args=(port, count, has_tls), daemon=True
        )
        agents.start()
        async with asyncio.timeout(PATIENCE_S):
            before_bytes, before_cpu_s, delays_s = own.memory_info().rss, time.process_time(), []
            while server.peers < count:
                due_s = time.perf_counter() + TICK_S
                await asyncio.sleep(TICK_S)
                if server.peers:
                    delays_s.append(time.perf_counter() - due_s)
        print(
            f"{'TLS' if has_tls else 'plain':<8}{sum(delays_s) + TICK_S * len(delays_s):>12.1f} s"
            f"{(time.process_time() - before_cpu_s) / count * 1e3:>10.2f} ms"
            f"{(own.memory_info().rss - before_bytes) / count / 1024:>10.1f} KiB"
            f"{percentile(delays_s, 0.99) * 1e3:>14.0f} ms{max(delays_s) * 1e3:>8.0f} ms",
            flush=True,
        )
        agents.kill()
        agents.join()
        await server.stop()

    uvloop.run(serve())


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--agents", type=int, default=10_000)
    count = parser.parse_args().agents
    multiprocessing.set_start_method("spawn")
    print(
        f"{count:,} agents connect, {CONNECTING_MAX} at a time; CPU and memory are per connection"
    )
    print(
        f"{'':<8}{'all connected':>14}{'CPU':>13}{'memory':>14}{'timer delay p99':>17}{'max':>11}"
    )
    for has_tls in (False, True):
        server = multiprocessing.Process(target=run_server, args=(count, has_tls))
        server.start()
        server.join()
        if server.exitcode:
            raise SystemExit(1)


if __name__ == "__main__":
    main()
