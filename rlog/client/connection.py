"""Connect to a standalone replicated log and access its spaces."""

import os
import random

from protocol.credentials import Credentials, load_credentials
from protocol.messages.link import LinkRole
from protocol.security.handshake import LinkIdentity
from protocol.transport.reconnecting_client import ConnectionTimeouts
from rlog.client.keeper import StateClient
from rlog.client.requests import DEADLINE_S, Endpoint, RequestClient


class Connection(RequestClient):
    """A connection to a standalone log. Create it with `connect` and open it with `async with`.

    The connection finds the leader and follows it across failovers. Entering the block does not
    wait for a leader; the first request does. Leaving the block closes the sockets and fails
    pending requests with `Disconnected`. Any number of tasks on one event loop can share a
    connection.
    """

    def space(self, name: str) -> StateClient:
        """Return a client for the space (key-value namespace) called `name`.

        This sends no request. The first write creates the space. The client works only while this
        connection is open and needs no closing of its own.
        """
        return StateClient(self, name)


def connect(
    addresses: str,
    credentials: Credentials | str = "",
    *,
    principal: str = "",
    deadline_s: float = DEADLINE_S,
    rng: random.Random | None = None,
    timeouts: ConnectionTimeouts | None = None,
    pace: ConnectionTimeouts | None = None,  # Alias of `timeouts`.
) -> Connection:
    """Create a connection to a standalone log. Open it with `async with`.

    - `addresses`: the `host:port` of every member, separated by commas.
    - `credentials`: the path of a credentials file, or a loaded `Credentials`. The default sends no
      secret, which works only with members that run with `--insecure`.
    - `principal`: the name to authenticate as. The default is the first principal in the
      credentials that has the role `keeper`.
    - `deadline_s`: how long a request is retried before it raises `TimedOut`.
    - `rng`: the source of reconnection jitter.
    - `timeouts`: connection timeouts and reconnection backoff.

    Raises: ValueError if an address or the credentials are invalid.
    """
    if isinstance(credentials, str):
        credentials = load_credentials(credentials) if credentials else Credentials.insecure()
    principal = principal or credentials.principal_for(LinkRole.KEEPER)
    identity = LinkIdentity(LinkRole.KEEPER, f"client:{os.getpid()}", principal, credentials)
    found = tuple(part.strip() for part in addresses.split(",") if part.strip())
    return Connection(
        Endpoint(found, identity), deadline_s=deadline_s, rng=rng, timeouts=timeouts or pace
    )
