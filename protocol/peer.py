"""Alias of `protocol.transport.connection`, kept for programs written against release 0.1.0."""

from protocol.transport.connection import Greeter, Peer, PeerOwner, Receiver

__all__ = ["Greeter", "Peer", "PeerOwner", "Receiver"]
