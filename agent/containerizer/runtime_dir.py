"""The runtime directory of a container: its spec, its processes and its exit status.

    <work_dir>/containers/<launch>/
        spec.json   written by the agent before it requests the launch
        claim       created once by the launcher and locked for as long as the supervisor lives
        pid.json    written before the command starts
        exit.json   the exit status, or the reason why the command never started
        grace       the grace period in seconds, if it is not the default
        interrupted an empty file that shows that the host's init system stopped the container

The last two are files of their own because earlier releases refuse unknown keys in the records.
The field names of the records are the JSON keys and must not change. The files survive the death of
any process but are not fsynced: after a power loss, the agent's checkpoint shows that its tasks are
gone. The exception is an exit while no agent is running, which has no other record.

The records are named tuples because `dataclasses` would import `inspect` into every supervisor.
"""

import contextlib
import errno
import fcntl
import json
import os
import struct
from typing import NamedTuple

from agent.cgroups.files import parse_keyed, parse_number

CLAIM, SPEC, PID, EXIT = "claim", "spec.json", "pid.json", "exit.json"
GRACE, INTERRUPTED = "grace", "interrupted"
DEFAULT_GRACE_S = 5.0
AGENT_LOCK = "containers.lock"  # In the work directory. The running agent holds its lock.
# The supervisors of release 0.1.0 ("monitors") write the exit into the claim file, and can still be
# running after an upgrade. Slot 0 holds the pids of task and init, a flag that the task has exited,
# the wait status, and user time, system time and peak memory from struct rusage. Slots 1 to 3 hold
# the text of the cgroup files for CPU time, peak memory and OOM kills.
MONITOR_EXIT = struct.Struct("4i5q")
MONITOR_SLOT_BYTES, MONITOR_RECORD_BYTES = 512, 2048


class StepError(Exception):
    """A step of the launch failed."""

    def __init__(self, step: str, text: str) -> None:
        super().__init__(step, text)
        self.step = step
        self.text = text


class LaunchSpec(NamedTuple):
    """The content of spec.json: a `ContainerSpec` resolved for this host's isolation.

    `hierarchy` is empty if the container has no cgroups.
    """

    container: str
    argv: list[str]
    environment: dict[str, str]
    sandbox: str
    cpus_milli: int
    memory_bytes: int
    pids_max: int
    user: str
    hostname: str
    has_namespaces: bool
    hierarchy: dict[str, object]
    binds: tuple[tuple[str, str, bool], ...] = ()  # Volumes: source, path, read-only.
    cpus_limit_milli: int = 0
    memory_limit_bytes: int = 0
    is_revocable: bool = False
    files: tuple[tuple[str, str], ...] = ()  # Host path, container path.
    ports: tuple[tuple[int, int], ...] = ()  # Ranges of host ports that the task may bind.
    layers: tuple[str, ...] = ()  # The image's layers, topmost first.
    high_ids: tuple[int, ...] = ()  # Ids above 65535 that the user namespace maps.
    changes: str = ""
    groups: tuple[int, ...] = ()  # Supplementary group ids.
    working_directory: str = ""  # Empty for the sandbox.
    has_network: bool = False  # Whether it has its own network namespace.
    is_filtered: bool = False  # Whether seccomp applies.
    capabilities: tuple[int, ...] = ()  # The numbers of the host capabilities that it keeps.
    is_root_writable: bool = False
    paths: tuple[tuple[str, str, bool], ...] = ()  # Host path, container path, read-only.
    devices: tuple[str, ...] = ()
    cpus: str = ""  # A cpuset list such as "0,2". Empty for all CPUs.
    io: tuple[int, int, int] = (0, 0, 0)  # Weight, and read and write bytes per second.
    huge_bytes: int = 0
    process_limits: tuple[tuple[str, int, int], ...] = ()  # rlimits: name, soft, hard.
    output_bytes_max: int = 0  # For stdout and for stderr. 0 keeps everything.
    console: str = ""  # "terminal" or "input" if clients can attach.
    hidden: tuple[str, ...] = ()  # Host paths to mask.
    runtime: str = ""  # The path of an OCI runtime. Empty for native isolation.
    runtime_changes: dict[str, object] | None = None  # A merge patch for config.json.
    placed: tuple[tuple[str, str], ...] = ()  # The task's files: host path, container path.
    private: str = ""  # The tmpfs directory with the secret variables; see `secret_storage`.


class PidRecord(NamedTuple):
    """The content of pid.json: the task, init (or 0) and supervisor, with their start times."""

    pid: int
    start_ticks: int
    init: int
    init_ticks: int
    supervisor: int
    supervisor_ticks: int
    boot_id: str


class ExitRecord(NamedTuple):
    """The content of exit.json. If `failed_step` is set, the command never ran."""

    exit_code: int = 0
    signal: int = 0
    cpu_ns: int = 0
    memory_peak_bytes: int = 0
    oom_kills: int = 0
    text: str = ""
    failed_step: str = ""
    is_interrupted: bool = False  # Stored as the file INTERRUPTED.


def write_spec(directory: str, spec: LaunchSpec) -> None:
    """Write spec.json. Only its owner can read it, because the environment may hold secrets."""
    handle = os.open(f"{directory}/{SPEC}", os.O_CREAT | os.O_WRONLY | os.O_TRUNC, 0o600)
    with open(handle, "wb") as file:
        file.write(encode_spec(spec))


def encode_spec(spec: LaunchSpec) -> bytes:
    """Encode a spec as JSON, without the fields that have their default value."""
    defaults = LaunchSpec._field_defaults
    fields = spec._asdict().items()
    return json.dumps({k: v for k, v in fields if k not in defaults or v != defaults[k]}).encode()


def read_spec(directory: str) -> LaunchSpec:
    """Read spec.json. Raises: OSError, ValueError."""
    return decode_spec(_read(f"{directory}/{SPEC}"))


def decode_spec(content: bytes) -> LaunchSpec:
    """Decode the result of `encode_spec`. Raises: ValueError."""
    fields = json.loads(content)
    for name, value in fields.items():
        if isinstance(value, list) and name != "argv":  # JSON has no tuples.
            fields[name] = tuple(tuple(each) if isinstance(each, list) else each for each in value)
    return LaunchSpec(**fields)


def write_grace(directory: str, grace_s: float) -> None:
    """Record the grace period. Raises: OSError."""
    if grace_s != DEFAULT_GRACE_S:
        _overwrite(f"{directory}/{GRACE}", repr(grace_s).encode(), is_synced=False)


def read_grace(directory: str) -> float:
    """Return the grace period in seconds."""
    try:
        return float(_read(f"{directory}/{GRACE}"))
    except (OSError, ValueError):
        return DEFAULT_GRACE_S


def take_claim(directory: str) -> int:
    """Create and lock the claim file, and return its descriptor. Raises: FileExistsError."""
    flags = os.O_CREAT | os.O_EXCL | os.O_RDWR | os.O_CLOEXEC
    handle = os.open(f"{directory}/{CLAIM}", flags, 0o600)
    fcntl.flock(handle, fcntl.LOCK_EX)
    return handle


def is_claimed(directory: str) -> bool:
    return os.path.exists(f"{directory}/{CLAIM}")


def is_supervised(directory: str) -> bool:
    """Return whether a live process holds the container's claim."""
    return _is_locked(f"{directory}/{CLAIM}")


def is_agent_running(directory: str) -> bool:
    """Return whether an agent is running that will checkpoint this container's exit."""
    return has_agent(os.path.dirname(os.path.dirname(directory)))


def has_agent(work_dir: str) -> bool:
    """Return whether an agent is running in this work directory."""
    return _is_locked(f"{work_dir}/{AGENT_LOCK}")


def _is_locked(path: str) -> bool:
    try:
        handle = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(handle, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(handle)
    return False


def drop_claim(directory: str) -> None:
    """Allow another launch of a container that never started. Also removes a torn pid.json."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(f"{directory}/{PID}")
    os.unlink(f"{directory}/{CLAIM}")


def encode_pid(record: PidRecord) -> bytes:
    """Encode a pid record as JSON."""
    return json.dumps(record._asdict()).encode()


def write_pid(directory: str, record: bytes) -> None:
    """Write an encoded pid record. Raises: FileExistsError if the container was launched twice."""
    flags = os.O_CREAT | os.O_EXCL | os.O_WRONLY | os.O_CLOEXEC
    handle = os.open(f"{directory}/{PID}", flags, 0o600)
    try:
        os.write(handle, record)
    finally:
        os.close(handle)


def write_exit(directory: str, record: ExitRecord) -> None:
    """Write exit.json atomically. It is fsynced if no agent is running."""
    is_unobserved = not is_agent_running(directory)
    fields = record._asdict()
    if fields.pop("is_interrupted"):
        _overwrite(f"{directory}/{INTERRUPTED}", b"", is_synced=is_unobserved)
    content = json.dumps(fields).encode()
    temporary = f"{directory}/{EXIT}.tmp"
    try:
        _overwrite(temporary, content, is_synced=is_unobserved)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        os.rename(f"{directory}/{SPEC}", temporary)  # Reuse the blocks of the obsolete spec.
        _overwrite(temporary, content, is_synced=is_unobserved)
    os.rename(temporary, f"{directory}/{EXIT}")
    if is_unobserved:
        handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            os.fsync(handle)
        finally:
            os.close(handle)


def _overwrite(path: str, content: bytes, *, is_synced: bool) -> None:
    """Overwrite a file in place, so that a full disk need not allocate blocks."""
    handle = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o600)
    try:
        os.write(handle, content)
        os.ftruncate(handle, len(content))
        if is_synced:
            os.fsync(handle)
    finally:
        os.close(handle)


def read_pid(directory: str) -> PidRecord | None:
    """Read pid.json. Return None if it is missing or was torn by a power loss."""
    try:
        return PidRecord(**json.loads(_read(f"{directory}/{PID}")))
    except (FileNotFoundError, ValueError):
        return None


def read_exit(directory: str) -> ExitRecord | None:
    """Read the exit record. Return None if it is missing or was torn by a power loss."""
    try:
        if record := _read_monitor_exit(directory):
            return record
        fields = json.loads(_read(f"{directory}/{EXIT}"))
        return ExitRecord(**fields, is_interrupted=os.path.exists(f"{directory}/{INTERRUPTED}"))
    except (FileNotFoundError, ValueError):
        return None


def _read_monitor_exit(directory: str) -> ExitRecord | None:
    """Return the exit that a monitor of release 0.1.0 wrote into the claim file, if any."""
    try:
        content = _read(f"{directory}/{CLAIM}")
    except FileNotFoundError:
        return None
    if len(content) < MONITOR_RECORD_BYTES:
        return None
    _, _, has_exited, status, *times, peak_kib = MONITOR_EXIT.unpack_from(content)
    if not has_exited:
        return None
    code = os.waitstatus_to_exitcode(status)
    ends = range(MONITOR_SLOT_BYTES, MONITOR_RECORD_BYTES, MONITOR_SLOT_BYTES)
    counters = [content[at : at + MONITOR_SLOT_BYTES].rstrip(b"\0").decode() for at in ends]
    cpu_ns = parse_number(counters[0]) or parse_keyed(counters[0]).get("usage_usec", 0) * 1000
    return ExitRecord(
        exit_code=max(code, 0),
        signal=max(-code, 0),
        cpu_ns=cpu_ns or ((times[0] + times[2]) * 1_000_000 + times[1] + times[3]) * 1000,
        memory_peak_bytes=parse_number(counters[1]) or peak_kib * 1024,
        oom_kills=parse_keyed(counters[2]).get("oom_kill", 0),
    )


def _read(path: str) -> bytes:
    handle = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return os.read(handle, os.fstat(handle).st_size)
    finally:
        os.close(handle)
