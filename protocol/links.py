"""Alias of `protocol.transport.reconnecting_client`.

It is kept for programs written against release 0.1.0.
"""

from protocol.transport.reconnecting_client import LinkPace

__all__ = ["LinkPace"]
