"""The routes of the services scheduler that the command line uses."""

from typing import Any

from quorate.cli.target import MisuseError

API = "/v2/quorate"

Json = dict[str, Any]


def service_path(service: str) -> str:
    """Return the route of a service whose id is written with or without the leading slash."""
    if not service.strip("/"):
        raise MisuseError("give the id of a service, such as /web; `quorate service list` has them")
    return f"{API}/services/{service.strip('/')}"
