"""Fixtures for the tests on the test hosts."""

import pytest

from tests.hosts.bed import Bed


@pytest.fixture(scope="module")
def bed(tmp_path_factory):
    """A client and three servers that have booted, without Quorate."""
    with Bed.start(tmp_path_factory.mktemp("hosts") / "bed") as bed:
        yield bed
