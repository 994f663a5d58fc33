"""Replace the local `source` files of batch jobs by their content or by its digest."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec

from protocol.parsing.text_files import expand_home
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from schedulers.identity import Framework, load_secrets
from schedulers.task_options import Upload
from schedulers.task_uploads import send_files


def send_sources(jobs: Sequence[Any], directory: str, client: SchedulerClient) -> None:
    """Send the files, and change the jobs in place. Relative paths start at `directory`.

    The scheduler reports all other faults of the jobs. Raises: CommandError, QuorateError.
    """
    target, default_role = client.target, ""
    credentials = load_secrets(target.credentials, is_insecure=target.is_insecure)
    sent: dict[tuple[str, Path], dict[str, Any]] = {}  # Many jobs often have the same file.
    for index, job in enumerate(jobs):
        files: Any = job.get("files") if isinstance(job, dict) else None
        for position, file in enumerate(files if isinstance(files, list) else ()):
            if not isinstance(file, dict) or "source" not in file:
                continue
            if not job.get("role") and not default_role:
                default_role = client.get("/v1/role")["role"]
            role = str(job.get("role") or default_role)
            try:
                source = _source_of(file, directory)
                if (role, source) not in sent:
                    masters = ",".join(target.masters)
                    framework = Framework("batch", masters, (role,), credentials=credentials)
                    (stored,) = send_files(framework, [Upload(source, source.name)])
                    sent[role, source] = msgspec.to_builtins(stored)
            except ValueError as error:
                raise _refusal(f"jobs[{index}].files[{position}].source", str(error)) from None
            files[position] = sent[role, source] | file
            del files[position]["source"]


def _source_of(file: dict[str, Any], directory: str) -> Path:
    if not isinstance(file["source"], str) or not file["source"]:
        raise ValueError("expected the path of a local file or folder")
    if others := sorted(file.keys() & {"content", "digest", "secret"}):
        raise ValueError(f"the file also has the field {others[0]}; remove one of the two")
    return Path(directory, expand_home(file["source"])).absolute()


def _refusal(field: str, problem: str) -> ApiError:
    """Return the error in the form of the scheduler's refusals, which name a field."""
    return ApiError(400, {"message": f"{field}: {problem}", "details": []})
