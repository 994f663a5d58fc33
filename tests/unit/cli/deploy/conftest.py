"""Runs `quorate` commands in this process, without any cluster in the environment."""

import os
from unittest import mock

import pytest
from typer.testing import CliRunner

from quorate.cli.root import app


@pytest.fixture
def quorate(tmp_path):
    def invoke(*arguments):
        return CliRunner().invoke(app, list(map(str, arguments)), catch_exceptions=False)

    kept = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
    with mock.patch.dict(os.environ, kept | {"HOME": str(tmp_path), "COLUMNS": "500"}, clear=True):
        yield invoke
