"""The routes of stateful sets that the command line uses."""

from quorate.cli.commands.service.paths import API
from quorate.cli.target import MisuseError

SETS = f"{API}/stateful"


def set_path(name: str) -> str:
    """Return the route of a set whose id is written with or without the leading slash."""
    if not name.strip("/"):
        raise MisuseError("give the id of a set, such as /kafka; `quorate stateful list` has them")
    return f"{SETS}/{name.strip('/')}"
