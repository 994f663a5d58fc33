"""Find the local files and the secrets that the workloads of a definition refer to."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from protocol.parsing.text_files import expand_home
from quorate.cli.commands.frameworks.workload_kinds import GROUP_FIELDS

Json = dict[str, Any]


class LocalFile(NamedTuple):
    """An item of `files` that has a `source`. `path` is its place in the request."""

    path: str
    entry: Json
    source: Path


class SecretUse(NamedTuple):
    """A reference to a secret. `holder` is the object that takes `secretVersion`, if any."""

    name: str
    holder: Json | None = None
    is_alias: bool = False  # It is in Marathon's map, which needs no secret in the masters.


def workloads_in(value: Any, path: str = "") -> Iterator[tuple[str, Json]]:
    """Yield the path and the fields of each workload, including the members of groups."""
    if isinstance(value, list):
        for index, each in enumerate(value):
            yield from workloads_in(each, f"{path or '/'}({index})")
    elif isinstance(value, dict):
        lists = [name for name in (*GROUP_FIELDS, "jobs") if name in value]
        for name in lists:
            yield from workloads_in(value[name], f"{path}/{name}")
        if not lists:
            yield path, value


def local_files(workload: Json, path: str, directory: Path) -> Iterator[LocalFile]:
    """Yield the items of `files` that name a local file or folder."""
    for place, part in _parts(workload):
        for index, entry in _objects(part.get("files")):
            if "source" in entry:
                source = directory / expand_home(str(entry["source"]))
                yield LocalFile(f"{path}{place}/files({index})", entry, source)


def secret_uses(workload: Json) -> Iterator[SecretUse]:
    """Yield each reference to a secret."""
    aliases = {
        alias: str(each.get("source", "")).removeprefix("/")
        for alias, each in _objects(workload.get("secrets"))
    }
    yield from (SecretUse(name, is_alias=True) for name in aliases.values())
    for _, part in _parts(workload):
        yield from map(SecretUse, _listed_secrets(part))
        for field in ("env", "environment", "files"):
            for _, each in _objects(part.get(field)):
                if not isinstance(name := each.get("secret"), str) or not name:
                    continue
                if not aliases or field == "files":
                    yield SecretUse(name, each)
                elif name in aliases:
                    yield SecretUse(aliases[name], each, is_alias=True)


def pin_versions(workload: Json, versions: Mapping[str, int]) -> None:
    """Write the version into each reference to a stored secret, replacing any earlier one."""
    for use in secret_uses(workload):
        if use.holder is not None and use.name in versions:
            use.holder["secretVersion"] = versions[use.name]
    for _, part in _parts(workload):
        # A list of names has no place for versions, so these secrets become the equivalent files.
        stored = [each for each in dict.fromkeys(_listed_secrets(part)) if each in versions]
        if stored and isinstance(files := part.get("files") or [], list):
            part["secrets"] = [each for each in part["secrets"] if each not in stored]
            part["files"] = files + [
                {"path": f"secrets/{name}", "secret": name, "secretVersion": versions[name]}
                for name in stored
            ]


def _parts(workload: Json) -> Iterator[tuple[str, Json]]:
    """Yield the workload itself and the containers of a pod, each with its path."""
    yield "", workload
    for index, each in _objects(workload.get("containers")):
        yield f"/containers({index})", each


def _listed_secrets(part: Json) -> list[str]:
    names = part.get("secrets")
    return [each for each in names if isinstance(each, str)] if isinstance(names, list) else []


def _objects(value: Any) -> list[tuple[Any, Json]]:
    """Return the objects in a list or a map. The scheduler reports values of other types."""
    if not isinstance(value, list | dict):
        return []
    items = enumerate(value) if isinstance(value, list) else value.items()
    return [(key, each) for key, each in items if isinstance(each, dict)]
