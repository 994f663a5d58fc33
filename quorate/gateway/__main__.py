"""The gateway process, which `master.gateway_process` starts with a listening socket."""

import asyncio
import os
import socket
import sys

import msgspec
import structlog
import uvloop

from master.config import MasterConfig
from master.gateway_process import uses_https
from observability.logs import configure
from protocol.parsing.addresses import parse_address
from protocol.security.kerberos import KerberosError, NegotiateAcceptor
from protocol.security.tls import ServerTls
from protocol.support.fd_limit import bound_connections
from protocol.support.reloading import reload_all
from quorate.gateway.app import App
from quorate.gateway.gateway import Gateway
from rlog.server.daemon import exit_with_error
from rlog.snapshots.gc_freeze import limit_gc_pauses
from schedulers.sdk.http.server import serving

CONNECTIONS_MAX = 4000  # A Mesos framework keeps two open.
NICENESS = 10  # The master comes first when both need the CPU.
CERTIFICATE_FILE = "http.pem"  # In the data directory, so that browsers keep trusting it.

log = structlog.get_logger()


def main() -> None:
    listener = socket.socket(fileno=int(sys.argv[1]))
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    config = msgspec.json.decode(sys.stdin.buffer.readline(), type=MasterConfig)
    configure(config.log_format, config.log_level)
    limit_gc_pauses()
    os.nice(NICENESS)
    try:
        tls = _load_tls(config)
        gateway = Gateway(config, _load_kerberos(config) if tls else None)
    except ValueError as error:
        exit_with_error("quorate master: gateway", str(error), 1)
    uvloop.run(_serve(gateway, listener, tls))


async def _serve(gateway: Gateway, listener: socket.socket, tls: ServerTls | None) -> None:
    running = asyncio.ensure_future(gateway.run())

    def read_stdin() -> None:
        if os.read(sys.stdin.fileno(), 1024):
            reload_all()
        else:
            loop.remove_reader(sys.stdin.fileno())
            running.cancel()

    loop = asyncio.get_running_loop()
    loop.add_reader(sys.stdin.fileno(), read_stdin)
    context = tls.listener_context() if tls else None
    async with serving(App(gateway), listener, context, bound_connections(CONNECTIONS_MAX)):
        log.info("serving the console", url=f"http{'s' * bool(tls)}://{gateway.config.http}/")
        await asyncio.wait([running])
    if not running.cancelled():
        running.result()


def _load_tls(config: MasterConfig) -> ServerTls | None:
    if not uses_https(config):
        return None
    hosts = [parse_address(each)[0] for each in (config.name, config.http)]
    store = os.path.join(config.data_dir, CERTIFICATE_FILE)
    return ServerTls(config.http_tls, [*hosts, socket.gethostname()], store)


def _load_kerberos(config: MasterConfig) -> NegotiateAcceptor | None:
    try:
        keytab = config.http_tls.kerberos_keytab
        return NegotiateAcceptor(keytab) if keytab else None
    except KerberosError as error:
        log.warning("the console accepts no Kerberos tickets", reason=str(error))
        return None


if __name__ == "__main__":
    main()
