"""Records the public surface of the installed release in the given directory of `releases/`."""

import sys
import tomllib
from pathlib import Path

from .surface.commands import describe_commands, describe_entry_points, load_programs
from .surface.environment import describe_environment
from .surface.manifest import write_manifest
from .surface.monitoring import describe_alerts, describe_metrics
from .surface.python_api import describe_api
from .surface.schemas import describe_schemas
from .surface.settings import describe_settings


def record(release):
    roots = tomllib.loads((release / "roots.toml").read_text())
    programs = load_programs(roots["script"])
    manifests = {
        "python": {path: [text] for path, text in describe_api(roots).items()},
        "commands": describe_commands(programs),
        "entry_points": describe_entry_points(roots["modules"], programs),
        "environment": describe_environment(),
        "settings": describe_settings(programs),
        "metrics": describe_metrics(),
        "alerts": describe_alerts(),
        "schemas": describe_schemas(),
    }
    if "schedulers.sdk.Replica" in manifests["python"]:  # Release 0.1.0 serves no HTTP API.
        from .surface.routes import describe_routes

        manifests["routes"] = describe_routes()
    (release / "surface").mkdir(exist_ok=True)
    for name, subjects in manifests.items():
        write_manifest(release / "surface" / f"{name}.txt", subjects)


if __name__ == "__main__":
    record(Path(sys.argv[1]))
