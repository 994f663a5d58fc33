"""Signals of interference: host memory pressure, CPU stalls and latency reported by tasks."""

import os
import stat
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from agent.cgroups.stats import number_after
from protocol.messages.values import ContainerUsage

LATENCY_FILE = ".latency"  # A task writes its current and its target latency to this sandbox file.
LATENCY_BYTES_MAX = 64
WAITING_MILLI_MAX = 100  # Tolerated CPU stall time of a task, in thousandths.
STALLED_MILLI_MAX = 100  # Tolerated memory stall time of the host, in thousandths.
AVAILABLE_MILLI_MIN = 50  # Minimum available memory, in thousandths of the total.
CRITICAL = 2  # A signal that is this many times worse than its threshold is critical.


@dataclass(frozen=True, slots=True)
class Memory:
    """The host's memory pressure. `interference` describes it, or is empty if there is none."""

    interference: str = ""
    is_critical: bool = False


def read_memory(root: Path = Path("/proc")) -> Memory:
    """Read the host's memory pressure from PSI and /proc/meminfo."""
    stalled_milli = _average(_read(root / "pressure/memory"))
    meminfo = _read(root / "meminfo")
    total = number_after(meminfo.replace(b" ", b""), b"MemTotal:")
    available = number_after(meminfo.replace(b" ", b""), b"MemAvailable:")
    left_milli = available * 1000 // total if total else 1000
    if left_milli < AVAILABLE_MILLI_MIN:
        text = f"only {left_milli / 10:g}% of the host's memory is available"
        return Memory(text, left_milli < AVAILABLE_MILLI_MIN // CRITICAL)
    if stalled_milli > STALLED_MILLI_MAX:
        text = f"processes wait for memory {stalled_milli / 10:g}% of the time"
        return Memory(text, stalled_milli > STALLED_MILLI_MAX * CRITICAL)
    return Memory()


def waiting_milli(samples: Sequence[ContainerUsage]) -> int:
    """Return a task's CPU stall time between its last two samples, in thousandths."""
    if len(samples) < 2:
        return 0
    before, now = samples[-2:]
    passed_ns = now.stamp_ns - before.stamp_ns
    return max(0, now.cpu_stalled_ns - before.cpu_stalled_ns) * 1000 // max(1, passed_ns)


def read_latency(sandbox: Path) -> str:
    """Return a message if a task reports a latency above its target, and otherwise "".

    The task writes two numbers to `.latency` in its sandbox: the current and the target latency.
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
    return f"its latency is {now:g}, above the target of {most:g}" if now > most else ""


def _average(content: bytes) -> int:
    """Return the `avg10` value of a PSI file's first line, in thousandths."""
    whole, _, rest = content.partition(b"avg10=")[2].partition(b" ")[0].partition(b".")
    return int(whole or 0) * 10 + int(rest[:1] or 0)


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""
