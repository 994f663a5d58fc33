"""Lists the environment variables that the code names in string literals."""

import re

from .sources import find_files


def describe_environment():
    text = "".join(path.read_text() for path in find_files("*.py"))
    return {name: [] for name in re.findall(r'"(QUORATE_[A-Z_]+)"', text)}
