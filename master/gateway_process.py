"""Run the gateway process of `quorate master --http`."""

import contextlib
from collections.abc import AsyncIterator

from master.config import MasterConfig
from protocol.support.gateway_process import listen, supervising, uses_https

__all__ = ["running_gateway", "uses_https"]

MODULE = "quorate.gateway"


@contextlib.asynccontextmanager
async def running_gateway(config: MasterConfig) -> AsyncIterator[None]:
    """Keep a gateway running if the setting `http` asks for one.

    Raises: ConfigError if the address cannot be bound.
    """
    if not config.http:
        yield
        return
    with listen(config.http) as listener:
        async with supervising(MODULE, listener, config, config):
            yield
