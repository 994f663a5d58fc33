"""Build the request that submits a file of batch jobs."""

import getpass
import hashlib
import json
from collections import Counter
from typing import Any

from protocol.support.text import escape
from quorate.cli.commands.frameworks.definitions import Definition
from quorate.cli.commands.frameworks.problems import DefinitionError


def batch_request(file: Definition) -> dict[str, Any]:
    """Return the body of the request that submits a loaded file."""
    return {"jobs": jobs_in(file), "owner": login_name()}


def add_content_keys(file: Definition) -> None:
    """Give each job without a key one that depends on its definition, so that it is queued once."""
    copies: Counter[str] = Counter()
    for job in jobs_in(file):
        digest = hashlib.sha256(json.dumps(job, sort_keys=True).encode()).hexdigest()[:32]
        copies[digest] += 1
        job["key"] = job.get("key") or f"apply-{digest}-{copies[digest]}"


def is_wrapped(file: Definition) -> bool:
    """Return whether the file lists its jobs under `jobs`."""
    return isinstance(file.value, dict) and isinstance(file.value.get("jobs"), list)


def jobs_in(file: Definition) -> list[Any]:
    """Return the jobs of a file that holds one job, a list, or a list under `jobs`."""
    if not is_wrapped(file):
        return file.value if isinstance(file.value, list) else [file.value]
    for field in file.value:
        if field != "jobs":
            problem = f"{escape(field)}: this field is not known beside jobs; move it into each job"
            raise DefinitionError(file.source, problem, file.line_of(field))
    return list(file.value["jobs"])


def login_name() -> str:
    """Return the owner of jobs for a scheduler that does not authenticate."""
    try:
        return getpass.getuser()
    except (KeyError, OSError):  # The UID has no name.
        return ""
