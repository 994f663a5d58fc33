"""The long-lived parts of an agent's gateway, which all requests share."""

import asyncio

from agent.gateway_process import GatewaySetup
from agent.paths import Paths
from protocol.credentials import Credentials, load_credentials
from protocol.model.http_endpoint import find_http_endpoint, gateway_entry
from protocol.parsing.addresses import parse_address
from quorate.gateway.client_pool import ClientPool
from quorate.gateway.mesos.agent.session_table import SessionTable

UPKEEP_S = 5.0


class AgentGateway:
    """Holds the connections and the exec sessions. None of it is durable."""

    def __init__(self, setup: GatewaySetup) -> None:
        """Raises: CredentialsError."""
        self.config = config = setup.config
        self.agent_id, self.agent_address = setup.agent_id, setup.agent_address
        self.started_ns = setup.started_ns
        entries = (gateway_entry(config.http, has_tls=False),)
        self.address = find_http_endpoint(entries, setup.agent_address)[1]
        self.host, self.port = parse_address(self.address)
        self.paths = Paths(config.work_dir)
        if config.insecure:
            credentials = Credentials.insecure()
        else:
            path = config.credentials
            credentials = load_credentials(path) if path else Credentials({})
        self.credentials = config.secure(credentials)
        self.clients = ClientPool()
        self.sessions = SessionTable()

    async def run(self) -> None:
        while True:
            await asyncio.sleep(UPKEEP_S)
            self.sessions.drop_expired()
            await self.clients.close_idle()
