"""Alias of `protocol.model.task`, kept for programs written against release 0.1.0."""

from protocol.model.task import is_ended

__all__ = ["is_ended"]
