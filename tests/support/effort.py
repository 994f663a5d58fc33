"""The number of seeds and repetitions: few in `make test`, and many in `make test-all`."""

import os

VARIABLE = "QUORATE_TEST_LONG"  # set by conftest.py, so that module constants can depend on it


def effort(quick, long):
    """Return `long` when the tests run with `--long`, and otherwise `quick`."""
    return long if os.environ.get(VARIABLE) else quick
