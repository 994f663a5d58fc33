"""Marks for tests that do not concern every release."""

import pytest

from . import RELEASES


def only_release(name):
    """Return a mark that runs a test with this release alone."""
    [release] = [each for each in RELEASES if each.name == name]
    return pytest.mark.parametrize("release", [release], ids=[name], indirect=True)
