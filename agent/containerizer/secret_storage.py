"""The part of a task's secrets that its container's processes handle. All of it is on a tmpfs.

`LaunchSpec.private` names a directory that only the agent's user can enter. It holds the secret
variables, which spec.json omits, and takes the place of the runtime directory for an OCI runtime.
"""

import json
import os

from agent.containerizer.linux.userns import FIRST_ID, IDS, SPARE_ID, find_first_id
from agent.containerizer.runtime_dir import LaunchSpec, StepError

MEMORY = ("/run", "/dev/shm")  # noqa: S108 - used only if it is a tmpfs
VARIABLES = "variables.json"


def locate_copies(tmpfs: str) -> str:
    """Return the directory on a tmpfs in which this user's agents keep tasks' secrets."""
    return f"{tmpfs}/quorate-{os.geteuid()}"


def write_variables(private: str, variables: dict[str, str]) -> None:
    """Create the private directory with the secret variables. Raises: OSError."""
    os.mkdir(private, 0o700)
    with open(f"{private}/{VARIABLES}", "xb") as file:
        file.write(json.dumps(variables).encode())


def add_variables(spec: LaunchSpec) -> LaunchSpec:
    """Return the spec with its secret variables. Never write the result. Raises: StepError."""
    if not spec.private:
        return spec
    try:
        with open(f"{spec.private}/{VARIABLES}", "rb") as file:
            return spec._replace(environment=spec.environment | json.loads(file.read()))
    except OSError as error:
        text = f"cannot read the secret variables in {spec.private}: {error.strerror}"
        raise StepError("secrets", f"{text}; restart the task") from None


def choose_userns(source: str, users: int, high_ids: tuple[int, ...]) -> int:
    """Return the user namespace with which to idmap a mount of `source`, or -1.

    A tmpfs cannot be idmapped before Linux 6.3, so copies of secrets change their owner instead.

    Raises: OSError.
    """
    if users < 0 or not source.startswith(tuple(f"{locate_copies(each)}/" for each in MEMORY)):
        return users
    found, first_id = os.lstat(source), find_first_id(users)
    uid, gid = (first_id + _offset_of(each, high_ids) for each in (found.st_uid, found.st_gid))
    os.lchown(source, uid, gid)
    for _, directories, files, inside in os.fwalk(source) if os.path.isdir(source) else ():
        for name in (*directories, *files):
            os.chown(name, uid, gid, dir_fd=inside, follow_symlinks=False)
    return -1


def _offset_of(number: int, high_ids: tuple[int, ...]) -> int:
    """Return an id's place in a container's range. The id may already be in such a range."""
    if number in high_ids:
        return SPARE_ID + high_ids.index(number)
    return (number - FIRST_ID) % IDS if number >= FIRST_ID else number % IDS
