"""Alias of `protocol.transport.read_budget`, kept for programs written against release 0.1.0."""

from protocol.transport.read_budget import Turns

__all__ = ["Turns"]
