"""Translate a launch spec into the config.json of the OCI runtime specification. Does no I/O."""

from typing import NamedTuple

from agent.containerizer.linux.passwd import Account
from agent.containerizer.linux.privileges import UNLIMITED, choose_capabilities
from agent.containerizer.linux.rootfs import (
    MASKED_PROC_FILES,
    READ_ONLY_PROC_DIRS,
    TERMINALS_MAX,
    find_hidden,
)
from agent.containerizer.linux.userns import find_first_id, list_id_ranges
from agent.containerizer.oci.seccomp import describe_filter
from agent.containerizer.runtime_dir import LaunchSpec
from agent.containerizer.supervisor.child_exec import PATH_DEFAULT
from protocol.model.capabilities import CAPABILITIES

VERSION = "1.0.2"
UMASK = 0o022
ALL_ONES = (1 << 64) - 1  # RLIM_INFINITY
SETS = ("bounding", "effective", "permitted")
KEPT_SETS = ("inheritable", "ambient")  # Non-root users need these to keep capabilities.
ACCESS = "rwm"

Configuration = dict[str, object]


class StagedMount(NamedTuple):
    """A bind mount of `source` at `path` in the container, or a tmpfs if there is no source."""

    path: str
    source: str = ""
    options: tuple[str, ...] = ("nosuid", "nodev")


class StagedContainer(NamedTuple):
    """The resources that were prepared for a container before its runtime is called.

    `mounts` is in mount order. `namespaces` has the paths of existing namespaces, by type.
    """

    root: str
    mounts: tuple[StagedMount, ...]
    namespaces: dict[str, str]
    account: Account
    users: int  # The user namespace, or -1.
    devices: tuple[tuple[str, int, int, int], ...] = ()  # Path, type, major, minor.


def configure(spec: LaunchSpec, staged: StagedContainer, groups: str, oom: int) -> Configuration:
    """Return config.json's content. `groups` is the cgroup path and `oom` the oom_score_adj."""
    linux: Configuration = {
        "namespaces": _name_namespaces(staged),
        "cgroupsPath": groups,
        "resources": {"devices": _allow_devices(staged)},
        "devices": [_describe_device(*device) for device in staged.devices],
        "maskedPaths": [
            *(f"/proc/{name}" for name in MASKED_PROC_FILES),
            "/sys/firmware",
            *find_hidden(spec),
        ],
        "readonlyPaths": [f"/proc/{name}" for name in READ_ONLY_PROC_DIRS],
    }
    if staged.users >= 0:
        ranges = list_id_ranges(find_first_id(staged.users), spec.high_ids)
        ids = [dict(zip(("containerID", "hostID", "size"), each, strict=True)) for each in ranges]
        linux |= {"uidMappings": ids, "gidMappings": ids}
    if spec.is_filtered:
        linux["seccomp"] = describe_filter(spec.capabilities)
    configuration: Configuration = {
        "ociVersion": VERSION,
        "process": _describe_process(spec, staged, oom),
        "root": {"path": staged.root, "readonly": is_root_read_only(spec)},
        "mounts": _list_mounts(staged),
        "linux": linux,
    }
    if spec.hostname:
        configuration["hostname"] = spec.hostname
    changed = merge_patch(configuration, spec.runtime_changes or {})
    assert isinstance(changed, dict)
    return changed


def is_root_read_only(spec: LaunchSpec) -> bool:
    """Return whether the root file system is read-only."""
    return not (spec.changes if spec.layers else spec.is_root_writable)


def merge_patch(value: object, changes: object) -> object:
    """Apply a JSON merge patch (RFC 7396): objects merge, null removes and other values replace."""
    if not isinstance(changes, dict):
        return changes
    kept = value if isinstance(value, dict) else {}
    amended = {name: merge_patch(kept.get(name), each) for name, each in changes.items()}
    return {name: each for name, each in (kept | amended).items() if each is not None}


def describe_command(argv: list[str], environment: dict[str, str]) -> Configuration:
    """Return the `args` and `env` of an OCI process."""
    variables = {"PATH": PATH_DEFAULT} | environment
    return {"args": argv, "env": [f"{name}={value}" for name, value in variables.items()]}


def _describe_process(spec: LaunchSpec, staged: StagedContainer, oom: int) -> Configuration:
    account = staged.account
    numbers = choose_capabilities(spec, account, has_users=staged.users >= 0)
    names = [f"CAP_{CAPABILITIES[number]}" for number in numbers]
    sets = SETS if not account.uid else (*SETS, *KEPT_SETS)
    user: Configuration = {"uid": account.uid, "gid": account.gid, "umask": UMASK}
    if account.groups:
        user["additionalGids"] = list(account.groups)
    return {
        **describe_command(spec.argv, spec.environment),
        "terminal": spec.console == "terminal",
        "user": user,
        "cwd": spec.working_directory or spec.sandbox,
        "capabilities": dict.fromkeys(sets, names),
        "rlimits": [_describe_rlimit(*limit) for limit in spec.process_limits],
        "noNewPrivileges": True,
        "oomScoreAdj": oom,
    }


def _describe_rlimit(name: str, soft: int, hard: int) -> Configuration:
    amounts = [ALL_ONES if amount >= UNLIMITED else amount for amount in (soft, hard)]
    return {"type": f"RLIMIT_{name}", "soft": amounts[0], "hard": amounts[1]}


def _name_namespaces(staged: StagedContainer) -> list[Configuration]:
    kinds = ["pid", "mount", "uts", "ipc", "cgroup", *(["user"] if staged.users >= 0 else [])]
    found: list[Configuration] = [
        {"type": kind, "path": path} for kind, path in staged.namespaces.items()
    ]
    return found + [{"type": kind} for kind in kinds if kind not in staged.namespaces]


def _list_mounts(staged: StagedContainer) -> list[Configuration]:
    """Return the mounts in order. A later mount may lie inside an earlier one."""
    terminals = ["nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620"]
    terminals.append(f"max={TERMINALS_MAX}")
    mounts = [
        _mount("proc", "/proc", "nosuid", "noexec", "nodev"),
        _mount("tmpfs", "/dev", "nosuid", "noexec", "mode=755", "size=1m"),
        _mount("devpts", "/dev/pts", *terminals),
        _mount("tmpfs", "/dev/shm", "nosuid", "noexec", "nodev", "mode=1777"),  # noqa: S108
    ]
    for path, source, options in staged.mounts:
        if source:
            mounts.append(_mount("bind", path, "bind", *options) | {"source": source})
        else:
            mounts.append(_mount("tmpfs", path, *options, "mode=755", "size=1m"))
    return mounts


def _mount(kind: str, path: str, *options: str) -> Configuration:
    return {"destination": path, "type": kind, "source": kind, "options": list(options)}


def _allow_devices(staged: StagedContainer) -> list[Configuration]:
    rules: list[Configuration] = [{"allow": False, "access": ACCESS}]
    for _, kind, major, minor in staged.devices:
        numbers = {"type": "cb"[kind == 1], "major": major, "minor": minor}
        rules.append({"allow": True, **numbers, "access": ACCESS})
    return rules


def _describe_device(path: str, kind: int, major: int, minor: int) -> Configuration:
    numbers = {"type": "cb"[kind == 1], "major": major, "minor": minor}
    return {"path": path, **numbers, "fileMode": 0o666, "uid": 0, "gid": 0}
