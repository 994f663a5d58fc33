"""Fixtures of the image tests."""

import pytest

from agent.images.store import ImageStore


@pytest.fixture
def store(tmp_path):
    made = ImageStore(tmp_path / "images", tmp_path / "roots")
    made.open()
    return made
