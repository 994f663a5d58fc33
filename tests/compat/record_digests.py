"""Records the example definitions of the installed release and the digests of their specs.

`definitions.json` holds the definitions as the command line sends them, so later edits of the
examples do not affect the recording. `digests.txt` has a line for each definition and setup.
"""

import json
import re
import sys
import tempfile
from pathlib import Path

import msgspec
import yaml

from quorate.cli.commands.frameworks.definitions import read_definition
from schedulers.aurora.dsl.loading import load_job

from .schedulers.digests import SETUPS, describe_digests
from .surface.manifest import write_manifest
from .surface.sources import ROOT

KINDS_BY_DIRECTORY = {
    "services": "services",
    "stateful": "stateful",
    "jobs": "cron",
    "batch": "batch",
    "elastic": "elastic",
}
KINDS_BY_PAGE = {
    "services": "services",
    "stateful-sets": "stateful",
    "cron": "cron",
    "elastic": "elastic",
}
AURORA_JOBS = ("hello", "report", "nightly")


def find_definitions():
    """Yield the name, the kind and the parsed content of each definition."""
    for directory, kind in KINDS_BY_DIRECTORY.items():
        for path in sorted((ROOT / "examples" / directory).iterdir()):
            yield f"examples/{directory}/{path.name}", kind, read_definition(str(path)).value
    for page, kind in KINDS_BY_PAGE.items():
        text = (ROOT / f"docs/guide/{page}.md").read_text()
        for number, block in enumerate(re.findall(r"(?ms)^```yaml\n(.*?)^```", text), 1):
            with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
                print(block, file=file, flush=True)
                yield f"docs/guide/{page}.md#{number}", kind, read_definition(file.name).value
    path = str(ROOT / "examples/aurora/hello.aurora")
    jobs = [load_job(path, f"devcluster/web-team/prod/{name}").job for name in AURORA_JOBS]
    yield "examples/aurora/hello.aurora", "aurora", msgspec.to_builtins(jobs)
    further = Path(__file__).with_name("schedulers") / "definitions.yaml"
    for kind, bodies in yaml.safe_load(further.read_text()).items():
        yield f"further/{kind}", kind, bodies


def record(release):
    definitions = {}
    for name, kind, value in find_definitions():
        definitions[name] = {
            "scheduler": "services" if kind == "stateful" else kind,
            "kind": kind,
            "bodies": value if isinstance(value, list) else value.get("jobs", [value]),
        }
    digests = {}
    for name, definition in json.loads(json.dumps(definitions)).items():
        for setup in SETUPS:
            found = digests[f"{name} {setup}"] = describe_digests(definition, setup)
            assert found, f"{name} started no instance"
            assert found == describe_digests(definition, setup, seed=2), f"{name} depends on chance"
    lines = (f"{json.dumps(name)}: {json.dumps(each)}" for name, each in definitions.items())
    (release / "definitions.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")
    write_manifest(release / "digests.txt", digests)


if __name__ == "__main__":
    record(Path(sys.argv[1]))
