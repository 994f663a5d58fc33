"""Alias of `protocol.transport.sender`, kept for programs written against release 0.1.0."""

from protocol.transport.sender import Flushes

__all__ = ["Flushes"]
