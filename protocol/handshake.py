"""Alias of `protocol.security.handshake`, kept for programs written against release 0.1.0."""

from protocol.security.handshake import Agreement, LinkIdentity

__all__ = ["Agreement", "LinkIdentity"]
