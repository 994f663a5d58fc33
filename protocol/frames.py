"""Alias of `protocol.transport.frames`, kept for programs written against release 0.1.0."""

from protocol.transport.frames import Payload, Ping, Pong

__all__ = ["Payload", "Ping", "Pong"]
