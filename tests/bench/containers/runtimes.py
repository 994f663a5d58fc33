"""Run runc, crun and bubblewrap for comparison."""

import asyncio
import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from tests.support.runtimes import LIBRARIES, PATHS

ENVIRONMENT = {**os.environ, "LD_LIBRARY_PATH": str(LIBRARIES)}
# crun refuses machines that have both versions of cgroups; in mounts of its own there is one.
ONE_VERSION = 'umount /sys/fs/cgroup/unified 2>/dev/null; exec "$0" "$@"'
WALLS = ("--ro-bind", "/", "/", "--proc", "/proc", "--dev", "/dev", "--unshare-all")


def find_program(name: str) -> str | None:
    """Return where a program is; None, and a word about it, when it was not fetched."""
    program = shutil.which(name, path=os.pathsep.join(map(str, PATHS)))
    if program is None:
        print(f"{name} is missing; `make bench` fetches it")
    return program


async def prepare_bundle(directory: Path, program: str, argv: Sequence[str]) -> list[str]:
    """Make a bundle of a command with the machine's programs; return how runc or crun is called.

    It is to be called in `directory / "bundle"`.
    """
    bundle = directory / "bundle"
    bundle.mkdir()
    base = [program, "--root", str(directory / "state")]
    if program.endswith("crun"):
        base = ["unshare", "-m", "sh", "-c", ONE_VERSION, *base]
    await run([*base[:-2], "spec"], bundle)
    specification = json.loads((bundle / "config.json").read_text())
    specification["root"] = {"path": str(_make_root(directory)), "readonly": True}
    specification["mounts"] = [
        each for each in specification["mounts"] if each["type"] != "cgroup"
    ] + [{"destination": "/usr", "source": "/usr", "type": "bind", "options": ["rbind", "ro"]}]
    specification["process"] |= {"terminal": False, "args": list(argv), "rlimits": []}
    (bundle / "config.json").write_text(json.dumps(specification))
    return base


def _make_root(directory: Path) -> Path:
    """Return a root file system in which the machine's programs can be mounted."""
    root = directory / "root"
    for name in ("usr", "proc", "sys", "dev"):
        (root / name).mkdir(parents=True)
    for name in ("bin", "lib", "lib64"):
        (root / name).symlink_to(f"usr/{name}")
    return root


async def run(command: Sequence[str], directory: Path) -> None:
    """Run a command to its end. Raises: RuntimeError with what it said."""
    silent = subprocess.DEVNULL
    errors = directory / "errors"
    with errors.open("ab") as sink:  # a pipe would stay open in the container
        process = await asyncio.create_subprocess_exec(
            *command, cwd=directory, stdin=silent, stdout=silent, stderr=sink, env=ENVIRONMENT
        )
        if await process.wait():
            raise RuntimeError(f"{command[-1]}: {errors.read_text()[-500:]}")
