"""The example definitions of each release still produce the same specs.

A changed digest or version would restart running services when their scheduler is upgraded.
"""

import json

import pytest

from . import releases_with
from .schedulers.digests import describe_digests
from .surface.manifest import read_manifest

CASES = [
    pytest.param(release, *subject.split(), digests, id=f"{release.name}-{subject}")
    for release in releases_with("digests.txt")
    for subject, digests in read_manifest(release / "digests.txt").items()
]


@pytest.mark.parametrize(("directory", "name", "setup", "recorded"), CASES)
def test_definition_keeps_its_digests(directory, name, setup, recorded):
    definitions = json.loads((directory / "definitions.json").read_text())
    assert describe_digests(definitions[name], setup) == recorded
