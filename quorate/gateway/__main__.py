"""The gateway process, which `master.gateway_process` starts with a listening socket."""

import structlog
import uvloop

from master.config import MasterConfig
from observability.logs import configure
from protocol.parsing.addresses import parse_address
from protocol.security.kerberos import KerberosError, NegotiateAcceptor
from quorate.gateway.app import App
from quorate.gateway.gateway import Gateway
from quorate.gateway.process import load_tls, receive_setup, serve
from rlog.server.daemon import exit_with_error
from rlog.snapshots.gc_freeze import limit_gc_pauses

CONNECTIONS_MAX = 4000  # A Mesos framework keeps two open.

log = structlog.get_logger()


def main() -> None:
    listener, config = receive_setup(MasterConfig)
    configure(config.log_format, config.log_level)
    limit_gc_pauses()
    try:
        tls = load_tls(config, [parse_address(config.name)[0]], config.data_dir)
        gateway = Gateway(config, _load_kerberos(config) if tls else None)
    except ValueError as error:
        exit_with_error("quorate master: gateway", str(error), 1)
    log.info("serving the console", url=f"http{'s' * bool(tls)}://{config.http}/")
    uvloop.run(serve(App(gateway), gateway.run(), listener, tls, CONNECTIONS_MAX))


def _load_kerberos(config: MasterConfig) -> NegotiateAcceptor | None:
    try:
        keytab = config.http_tls.kerberos_keytab
        return NegotiateAcceptor(keytab) if keytab else None
    except KerberosError as error:
        log.warning("the console accepts no Kerberos tickets", reason=str(error))
        return None


if __name__ == "__main__":
    main()
