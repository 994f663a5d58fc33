"""The public names of the connection handshake: Hello, Challenge, Proof, Welcome."""

from protocol.security.handshake_client import ClientHandshake
from protocol.security.handshake_server import Admit, HandshakeConfig, ServerHandshake, admit_all
from protocol.security.handshake_types import (
    HEARTBEAT_S_MAX,
    HEARTBEAT_S_MIN,
    NAME_CHARS_MAX,
    NO_MECHANISM,
    PROTOCOL_MAX,
    PROTOCOL_MIN,
    PROTOCOL_TLS,
    WRONG_SECRET,
    Agreement,
    LinkIdentity,
    TokenBytes,
    no_id,
)

__all__ = [
    "HEARTBEAT_S_MAX",
    "HEARTBEAT_S_MIN",
    "NAME_CHARS_MAX",
    "NO_MECHANISM",
    "PROTOCOL_MAX",
    "PROTOCOL_MIN",
    "PROTOCOL_TLS",
    "WRONG_SECRET",
    "Admit",
    "Agreement",
    "ClientHandshake",
    "HandshakeConfig",
    "LinkIdentity",
    "ServerHandshake",
    "TokenBytes",
    "admit_all",
    "no_id",
]
