"""The log version of a standalone log, and the version that each newer event needs.

When you add an event or a field after a release, increment `VERSION` and list the event in `SINCE`.
The leader writes such an event only when every member supports its version.
"""

from collections.abc import Callable
from typing import Any

VERSION = 1
SINCE: dict[type, Callable[[Any], int]] = {}
