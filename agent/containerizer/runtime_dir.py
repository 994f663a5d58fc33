"""The runtime directory of a container: what was asked, who runs, how it ended.

<work_dir>/containers/<launch>/
    spec.json    the order, written by the agent before it asks
    claim        made once by the launcher, locked by the supervisor as long as it lives; where
                 that goes on as a monitor, how it ended
    pid.json     written before the command is let go
    exit.json    how it ended, or why it never began, unless the claim says it

They tell one life of a machine from the death of a process. Only an end that no agent hears of
waits for the disk: after a power cut the agent's checkpoint says that all else is over.

Named tuples here and in cgroups, for what the launcher imports is copied into every supervisor, and
dataclasses bring `inspect` and its company along.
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
AGENT_LOCK = "containers.lock"  # in the work directory: locked by the agent as long as it lives
# What a monitor finds in the claim, the task and its pid 1, and what it adds: 1 when it is over,
# the wait status, and of struct rusage the times and the memory. Then what the control groups say.
MONITOR_EXIT = struct.Struct("4i5q")
MONITOR_SLOT_BYTES, MONITOR_RECORD_BYTES = 512, 2048


class StepError(Exception):
    """A step of the launch could not be done."""

    def __init__(self, step: str, text: str) -> None:
        super().__init__(step, text)
        self.step = step
        self.text = text


class LaunchSpec(NamedTuple):
    """What a supervisor is to run; `hierarchy` empty: no control groups."""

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
    binds: tuple[tuple[str, str, bool], ...] = ()  # directory, path in the sandbox, is read-only
    cpus_limit_milli: int = 0
    memory_limit_bytes: int = 0
    is_revocable: bool = False
    files: tuple[tuple[str, str], ...] = ()  # of the machine, and under which path it sees them
    ports: tuple[tuple[int, int], ...] = ()  # of the machine, that it may bind
    layers: tuple[str, ...] = ()  # of a root file system of its own
    changes: str = ""
    groups: tuple[int, ...] = ()  # beside those of the user
    working_directory: str = ""  # there; empty: the sandbox
    has_network: bool = False  # of its own
    is_filtered: bool = False  # its calls to the kernel
    capabilities: tuple[int, ...] = ()  # of the machine's root, by number
    is_root_writable: bool = False
    paths: tuple[tuple[str, str, bool], ...] = ()  # of the machine, the path inside, is read-only
    devices: tuple[str, ...] = ()
    cpus: str = ""  # that it runs on, such as 0,2; empty: on all
    io: tuple[int, int, int] = (0, 0, 0)  # weight, the most bytes read and written a second
    huge_bytes: int = 0
    process_limits: tuple[tuple[str, int, int], ...] = ()  # name, soft, hard
    output_bytes_max: int = 0  # of stdout, and of stderr; 0: all is kept
    console: str = ""  # "terminal" or "input", that somebody may attach to
    hidden: tuple[str, ...] = ()  # paths of the machine of which it sees nothing
    runtime: str = ""  # a program that isolates it in our place
    runtime_changes: dict[str, object] | None = None  # of the configuration that this is given


class PidRecord(NamedTuple):
    """Which processes are a container: task and supervisor, and pid 1 of its namespace (or 0)."""

    pid: int
    start_ticks: int
    init: int
    init_ticks: int
    supervisor: int
    supervisor_ticks: int
    boot_id: str


class ExitRecord(NamedTuple):
    """How a container ended; `failed_step` says that the command was never run."""

    exit_code: int = 0
    signal: int = 0
    cpu_ns: int = 0
    memory_peak_bytes: int = 0
    oom_kills: int = 0
    text: str = ""
    failed_step: str = ""


def write_spec(directory: str, spec: LaunchSpec) -> None:
    """Write the order for the launcher."""
    handle = os.open(f"{directory}/{SPEC}", os.O_CREAT | os.O_WRONLY | os.O_TRUNC, 0o600)
    with open(handle, "wb") as file:
        file.write(encode_spec(spec))


def encode_spec(spec: LaunchSpec) -> bytes:
    """Return what is not as usual in an order, for `decode_spec`."""
    defaults = LaunchSpec._field_defaults
    words = spec._asdict().items()
    return json.dumps({k: v for k, v in words if k not in defaults or v != defaults[k]}).encode()


def read_spec(directory: str) -> LaunchSpec:
    """Return the order. Raises: OSError, ValueError."""
    return decode_spec(_read(f"{directory}/{SPEC}"))


def decode_spec(content: bytes) -> LaunchSpec:
    """Return the order that was described so. Raises: ValueError."""
    fields = json.loads(content)
    for name, value in fields.items():
        if isinstance(value, list) and name != "argv":  # JSON knows no tuples
            fields[name] = tuple(tuple(each) if isinstance(each, list) else each for each in value)
    return LaunchSpec(**fields)


def take_claim(directory: str) -> int:
    """Return the locked claim; the lock lives with its holders. Raises FileExistsError."""
    flags = os.O_CREAT | os.O_EXCL | os.O_RDWR | os.O_CLOEXEC
    handle = os.open(f"{directory}/{CLAIM}", flags, 0o600)
    fcntl.flock(handle, fcntl.LOCK_EX)
    return handle


def is_claimed(directory: str) -> bool:
    return os.path.exists(f"{directory}/{CLAIM}")


def is_supervised(directory: str) -> bool:
    """Whether a supervisor of this claim lives."""
    return _is_locked(f"{directory}/{CLAIM}")


def is_agent_running(directory: str) -> bool:
    """Whether an agent lives that hears of this container's end, and remembers it."""
    return _is_locked(f"{os.path.dirname(os.path.dirname(directory))}/{AGENT_LOCK}")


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
    """Let a container be launched that was not; also if who would have been it began to say so."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(f"{directory}/{PID}")
    os.unlink(f"{directory}/{CLAIM}")


def encode_pid(record: PidRecord) -> bytes:
    """Return the record as it is written."""
    return json.dumps(record._asdict()).encode()


def write_pid(directory: str, record: bytes) -> None:
    """Write a record as described. Raises: FileExistsError, for who is launched twice."""
    flags = os.O_CREAT | os.O_EXCL | os.O_WRONLY | os.O_CLOEXEC
    handle = os.open(f"{directory}/{PID}", flags, 0o600)
    try:
        os.write(handle, record)
    finally:
        os.close(handle)


def write_exit(directory: str, record: ExitRecord) -> None:
    """Write the record so that it is there as a whole or not at all.

    It survives a power cut when nobody else remembers the end.
    """
    is_unobserved = not is_agent_running(directory)
    content = json.dumps(record._asdict()).encode()
    temporary = f"{directory}/{EXIT}.tmp"
    try:
        _overwrite(temporary, content, is_synced=is_unobserved)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        os.rename(f"{directory}/{SPEC}", temporary)  # longer, and of no use any more
        _overwrite(temporary, content, is_synced=is_unobserved)
    os.rename(temporary, f"{directory}/{EXIT}")
    if is_unobserved:
        handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            os.fsync(handle)
        finally:
            os.close(handle)


def _overwrite(path: str, content: bytes, *, is_synced: bool) -> None:
    """Give a file this content, in the blocks that it has: a full disk gives no others."""
    handle = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o600)
    try:
        os.write(handle, content)
        os.ftruncate(handle, len(content))
        if is_synced:
            os.fsync(handle)
    finally:
        os.close(handle)


def read_pid(directory: str) -> PidRecord | None:
    """Return the record; None when it is not there or was torn by a power cut."""
    try:
        return PidRecord(**json.loads(_read(f"{directory}/{PID}")))
    except (FileNotFoundError, ValueError):
        return None


def read_exit(directory: str) -> ExitRecord | None:
    """Return the record; None as for `read_pid`."""
    try:
        return _read_monitor_exit(directory) or ExitRecord(
            **json.loads(_read(f"{directory}/{EXIT}"))
        )
    except (FileNotFoundError, ValueError):
        return None


def _read_monitor_exit(directory: str) -> ExitRecord | None:
    """Return what the monitor of a container said; None while there is nothing."""
    try:
        content = _read(f"{directory}/{CLAIM}")
    except FileNotFoundError:
        return None
    if len(content) < MONITOR_RECORD_BYTES:
        return None
    _, _, is_over, status, *times, peak_kib = MONITOR_EXIT.unpack_from(content)
    if not is_over:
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
