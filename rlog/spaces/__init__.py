"""Alias of `rlog.kv`, kept for programs written against release 0.1.0."""
