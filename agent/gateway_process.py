"""Run the gateway process of `quorate agent --http`, which serves the Mesos agent API."""

import contextlib
import time

import msgspec

from agent.config import AgentConfig, join_address, split_address
from protocol.credentials import load_credentials
from protocol.model.http_endpoint import gateway_entry
from protocol.support.gateway_process import listen, supervising, uses_https
from protocol.support.settings import ConfigError

MODULE = "quorate.gateway.mesos.agent"


class GatewaySetup(msgspec.Struct, frozen=True):
    """The facts that the agent passes to its gateway."""

    config: AgentConfig
    agent_id: str
    agent_address: str  # The address of the agent's native server.
    started_ns: int


class GatewayProcess:
    """Binds the address before the agent registers, because the registration announces it."""

    def __init__(self, config: AgentConfig) -> None:
        """Does nothing unless the setting `http` is set. Raises: ConfigError, CredentialsError."""
        self.entries: tuple[str, ...] = ()  # For the registration.
        self._config = config
        self._resources = contextlib.AsyncExitStack()
        if config.http:
            _check_anonymous(config)
            self._listener = self._resources.enter_context(listen(config.http, port_min=0))
            host = split_address(config.http, port_min=0)[0]
            address = join_address(host, self._listener.getsockname()[1])
            self._config = config = msgspec.structs.replace(config, http=address)
            has_tls = uses_https(config) and not config.http_allow_plaintext
            self.entries = (gateway_entry(address, has_tls=has_tls),)

    async def start(self, agent_id: str, agent_address: str) -> None:
        if self._config.http:
            setup = GatewaySetup(self._config, agent_id, agent_address, time.time_ns())
            running = supervising(MODULE, self._listener, self._config, setup)
            await self._resources.enter_async_context(running)

    async def stop(self) -> None:
        await self._resources.aclose()


def _check_anonymous(config: AgentConfig) -> None:
    """An agent cannot act for other principals, so its gateway needs the principal's secret."""
    if config.insecure or not config.http_anonymous:
        return
    known = load_credentials(config.credentials).principals if config.credentials else ()
    if config.http_anonymous not in known:
        raise ConfigError(
            f"http_anonymous: the gateway needs the secret of {config.http_anonymous}; "
            "add that principal to the agent's credentials file"
        )
