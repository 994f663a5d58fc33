"""Shared fixtures of the key-value tests."""

import pytest

from tests.unit.rlog.kv.harness import House


@pytest.fixture
def house() -> House:
    """No spaces yet."""
    return House()
