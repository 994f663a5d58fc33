"""The service and the jobs of the demo, and the checks of their results."""

import shlex
import sys
import urllib.request

from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError, Target

INSTANCES = 2
JOBS = [
    {"name": "extract", "schedule": "30 2 * * *", "command": "echo extracted", "disk": 0},
    {"name": "report", "parents": ["extract"], "command": "echo reported", "disk": 0},
]


def web_service(page: str) -> dict[str, object]:
    """Return a Marathon app that serves this text and is replaced one instance at a time."""
    python = f'"$(command -v python3 || echo {shlex.quote(sys.executable)})"'
    return {
        "id": "/hello",
        "instances": INSTANCES,
        "cpus": 0.4,
        "mem": 64,
        "env": {"PAGE": page},
        "cmd": f'echo "$PAGE" > index.html; exec {python} -m http.server -b 127.0.0.1 $PORT_HTTP',
        "portDefinitions": [{"name": "http"}],
        "readinessChecks": [{"portName": "http", "intervalSeconds": 0.5}],
        "upgradeStrategy": {"minimumHealthCapacity": 1, "maximumOverCapacity": 0},
        "labels": {"QUORATE_STOP_DELAY_SECONDS": "0.5"},
    }


def find_urls(target: Target) -> list[str]:
    """Return the URLs of the service's available instances. Raises: CommandError."""
    [endpoint] = _client("service", "services", target).get("/v2/quorate/discovery")["endpoints"]
    return [f"http://127.0.0.1:{each['port']}/" for each in endpoint["backends"]]


def read_page(url: str) -> str:
    """Return the page at a URL, without using a proxy. Raises: CommandError."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(url, timeout=10) as response:
            return str(response.read().decode().strip())
    except OSError as error:
        raise CommandError(f"GET {url} failed: {error}") from None


def has_reported(target: Target) -> bool:
    """Return whether the dependent job has succeeded. Raises: CommandError."""
    runs = _client("cron", "cron", target).get("/v1/scheduler/runs/report")
    return any(run["state"] == "succeeded" for run in runs)


def _client(group: str, name: str, target: Target) -> SchedulerClient:
    masters = ",".join(target.masters)
    return SchedulerClient(SchedulerTarget(group, name, "", masters, target.credentials))
