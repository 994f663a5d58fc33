"""Pressure: whether this machine is short of memory, and which tasks wait for cpu time."""

import os
import stat
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from agent.cgroups.stats import number_after
from protocol.messages.values import ContainerUsage

LATENCY_FILE = ".latency"  # in a sandbox: its latency now, and the most it should be
LATENCY_BYTES_MAX = 64
WAITING_MILLI_MAX = 100  # thousandths of the time that a task may wait for cpu
STALLED_MILLI_MAX = 100  # thousandths of the time that anybody may wait for memory
AVAILABLE_MILLI_MIN = 50  # thousandths of the memory that should be available
CRITICAL = 2  # that much worse than it may be


@dataclass(frozen=True, slots=True)
class Memory:
    """How the whole machine stands; `trouble` is empty while there is enough."""

    trouble: str = ""
    is_critical: bool = False


def read_memory(root: Path = Path("/proc")) -> Memory:
    """Return what the kernel says: how long processes wait for memory, and how much is left."""
    stalled_milli = _average(_read(root / "pressure/memory"))
    told = _read(root / "meminfo")
    total = number_after(told.replace(b" ", b""), b"MemTotal:")
    available = number_after(told.replace(b" ", b""), b"MemAvailable:")
    left_milli = available * 1000 // total if total else 1000
    if left_milli < AVAILABLE_MILLI_MIN:
        text = f"{left_milli / 10:g}% of the machine's memory is left"
        return Memory(text, left_milli < AVAILABLE_MILLI_MIN // CRITICAL)
    if stalled_milli > STALLED_MILLI_MAX:
        text = f"processes wait for memory {stalled_milli / 10:g}% of the time"
        return Memory(text, stalled_milli > STALLED_MILLI_MAX * CRITICAL)
    return Memory()


def waiting_milli(samples: Sequence[ContainerUsage]) -> int:
    """Return for which part of the time a task waited for cpu between its last two samples."""
    if len(samples) < 2:
        return 0
    before, now = samples[-2:]
    passed_ns = now.stamp_ns - before.stamp_ns
    return max(0, now.cpu_stalled_ns - before.cpu_stalled_ns) * 1000 // max(1, passed_ns)


def read_latency(sandbox: Path) -> str:
    """Return what is wrong with the latency that a task publishes; empty when nothing is.

    It writes two numbers into a file: what its latency is, and the most that it should be.
    """
    try:
        handle = os.open(sandbox / LATENCY_FILE, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    except OSError:
        return ""
    try:
        if not stat.S_ISREG(os.fstat(handle).st_mode):
            return ""
        words = os.read(handle, LATENCY_BYTES_MAX).split()
        now, most = float(words[0]), float(words[1])
    except (OSError, ValueError, IndexError):
        return ""
    finally:
        os.close(handle)
    return f"its latency is {now:g}, not {most:g}" if now > most else ""


def _average(content: bytes) -> int:
    """Return the first average of a pressure file, over 10 s, in thousandths."""
    whole, _, rest = content.partition(b"avg10=")[2].partition(b" ")[0].partition(b".")
    return int(whole or 0) * 10 + int(rest[:1] or 0)


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""
