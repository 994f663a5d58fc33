"""The agent's gateway process, which `agent.gateway_process` starts with a listening socket."""

import contextlib
from pathlib import Path

import structlog
import uvloop

from agent.gateway_process import GatewaySetup
from observability.logs import configure
from quorate.gateway.mesos.agent.admission import Admission
from quorate.gateway.mesos.agent.gateway import AgentGateway
from quorate.gateway.mesos.agent.routes import ROUTES
from quorate.gateway.mesos.router import Router
from quorate.gateway.mesos.translation.agents import AGENT_PROCESS
from quorate.gateway.process import load_tls, receive_setup, serve
from rlog.server.daemon import exit_with_error

CONNECTIONS_MAX = 1000  # An interactive session takes two, and an agent allows 256 sessions.

log = structlog.get_logger()


def main() -> None:
    listener, setup = receive_setup(GatewaySetup)
    config = setup.config
    configure(config.log_format, config.log_level)
    with contextlib.suppress(OSError):  # The agent's protection from the OOM killer is inherited.
        Path("/proc/self/oom_score_adj").write_text("0")
    try:
        gateway = AgentGateway(setup)
        private = gateway.paths.secret.parent  # The agent hides this directory from tasks.
        private.mkdir(mode=0o700, exist_ok=True)
        tls = load_tls(config, [config.hostname, gateway.host], str(private))
    except (ValueError, OSError) as error:
        exit_with_error("quorate agent: gateway", str(error), 1)
    app = Router(ROUTES, AGENT_PROCESS, Admission(gateway))
    log.info("serving the Mesos agent API", url=f"http{'s' * bool(tls)}://{config.http}/")
    uvloop.run(serve(app, gateway.run(), listener, tls, CONNECTIONS_MAX))


if __name__ == "__main__":
    main()
