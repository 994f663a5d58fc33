"""Alias of `rlog.client.consistent_read`, kept for programs written against release 0.1.0."""

from rlog.client.consistent_read import Ask, Picture

__all__ = ["Ask", "Picture"]
