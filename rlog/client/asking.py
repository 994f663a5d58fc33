"""Alias of `rlog.client.requests`, kept for programs written against release 0.1.0."""

from rlog.client.requests import Asking, Door, Refusal

__all__ = ["Asking", "Door", "Refusal"]
