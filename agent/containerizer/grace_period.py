"""The grace period of a kill: every process of the task gets the signal and the whole period.

The agent sends STOPPING to the supervisor before it signals the task. The supervisor then waits for
all processes instead of only the main one, which is often a shell that exits at once.

The agent ends the period with KILLING followed by SIGTERM. SIGTERM alone comes from an init system
that shuts the host down and signals every process. The supervisor then times the period itself.
"""

import contextlib
import os
import signal

from agent.cgroups.hierarchy import Hierarchy
from agent.containerizer.linux.processes import (
    find_descendants,
    find_session,
    kill_all,
    send_signal,
)

# Both are ignored by default, so they cannot harm an older supervisor.
STOPPING, KILLING = signal.SIGURG, signal.SIGWINCH


def request_kill(supervisor: int) -> bool:
    """Make the supervisor with this pidfd kill its container. Return False if it is gone."""
    return send_signal(supervisor, KILLING) and send_signal(supervisor, signal.SIGTERM)


def find_task_processes(supervisor: int, hierarchy: Hierarchy | None, container: str) -> list[int]:
    """Return the live processes of a container, without init and the log forwarder.

    These two stay in the supervisor's session, which the task leaves before it starts.
    """
    pids = hierarchy.processes(container) if hierarchy else find_descendants(supervisor)
    helpers = _session_of(supervisor)
    return [pid for pid in pids if pid and _session_of(pid) not in (helpers, None)]


def find_unsupervised(leader: int, hierarchy: Hierarchy | None, container: str) -> list[int]:
    """Return the processes of a container whose supervisor has died. `leader` must be alive."""
    return hierarchy.processes(container) if hierarchy else find_session(leader)


def signal_once(pids: list[int], group: int, number: int) -> None:
    """Signal the process group `group`, unless it is 0, and those of `pids` that are outside it.

    A signal to a group also reaches a child that is being forked.
    """
    others = []
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            if os.getpgid(pid) != group:
                others.append(pid)
    if group:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(group, number)
    kill_all(others, number)


def _session_of(pid: int) -> int | None:
    try:
        return os.getsid(pid)
    except ProcessLookupError:
        return None
