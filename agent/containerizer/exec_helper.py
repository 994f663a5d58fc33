"""A visitor: a command that joins a running container, for somebody who looks on through the agent.

Forked off the launcher. It gets what the task has: namespaces, control groups, user, and the same
things forbidden. It lives no longer than the task, nor than the connection on which it was asked
for.
"""

import contextlib
import errno
import fcntl
import json
import os
import select
import signal
import socket
import struct
import termios
import time
import traceback
from typing import NoReturn

from agent.containerizer.cgroup_setup import enter_cgroup, find_cgroup_paths, open_cgroups
from agent.containerizer.exec_request import REQUEST_BYTES_MAX, STREAMS, TERMINAL, ExecRequest
from agent.containerizer.linux.namespaces import (
    CLONE_NEWNET,
    CLONE_NEWPID,
    find_foreign_namespaces,
    fork_into_cgroup,
    join_namespaces,
    open_userns,
    set_subreaper,
)
from agent.containerizer.linux.passwd import find_account, find_image_account
from agent.containerizer.linux.processes import (
    end_descendants,
    find_session,
    has_ended,
    kill_all,
    open_process,
)
from agent.containerizer.linux.userns import find_owner, read_first_id
from agent.containerizer.runtime_dir import LaunchSpec, StepError, read_pid, read_spec
from agent.containerizer.supervisor.child_exec import confine, reset_process_state, run_command
from agent.containerizer.supervisor.control import exit_with_failure

WINDOW_SIZE = struct.Struct("4H")  # struct winsize: rows, columns, and pixels that nobody knows
LAUNCHER = "launcher"  # the step that fails for want of something that is not the task's
HANG_UP_S = 2.0  # from SIGHUP to SIGKILL, when nobody looks on any more


def run_exec_helper(control: socket.socket, directory: str, oom: str) -> NoReturn:
    """Run what `control` asks for first, and tell it how that ended; the process ends with it."""
    try:
        _run_session(control, directory, oom)
    except (StepError, OSError) as error:
        exit_with_failure(control, _step_of(error), error)
    except BaseException:
        traceback.print_exc()  # into the launcher's log
        os._exit(1)
    os._exit(0)


def _step_of(error: BaseException) -> str:
    is_short = isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE)
    return LAUNCHER if is_short else "enter"


def _run_session(control: socket.socket, directory: str, oom: str) -> None:
    content, ancillary, _, _ = control.recvmsg(
        REQUEST_BYTES_MAX, socket.CMSG_SPACE(STREAMS.size), socket.MSG_CMSG_CLOEXEC
    )
    if not content:
        return
    request = ExecRequest(**json.loads(content))
    streams = STREAMS.unpack(ancillary[0][2]) if ancillary else ()
    spec, record = read_spec(directory), read_pid(directory)
    task = open_process(record.pid, record.start_ticks) if record else None
    if record is None or task is None:
        raise StepError("enter", "the task does not run")
    namespaces = find_foreign_namespaces(record.pid)
    set_subreaper()
    if spec.runtime:
        from agent.containerizer.oci.exec import enter_container  # few need what it takes

        join_namespaces(task, namespaces & CLONE_NEWNET)
        command, failure = enter_container(control, spec, directory, request, streams), b""
    else:
        joined = (task, namespaces, record.pid)
        command, failure = _fork_command(control, spec, request, streams, oom, joined)
    for stream in streams:
        os.close(stream)
    with contextlib.suppress(OSError):
        control.send(failure or b'{"begun": true}')
    status = _wait_for_command(control, command, task)
    if not namespaces & CLONE_NEWPID:  # else pid 1 takes care of them, and the task's end ends them
        end_descendants()
    with contextlib.suppress(OSError):
        control.send(json.dumps({"exited": status}).encode())


def _fork_command(
    control: socket.socket,
    spec: LaunchSpec,
    request: ExecRequest,
    streams: tuple[int, ...],
    oom: str,
    joined: tuple[int, int, int],
) -> tuple[int, bytes]:
    """Return the pid of the command, and what it says if it could not be begun.

    `joined`: the task, its namespaces that are not ours, and its pid.
    """
    task, namespaces, pid = joined
    join_namespaces(task, namespaces & CLONE_NEWPID)
    received, report = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    command = fork_into_cgroup(find_cgroup_paths(spec).clone_target)
    if command == 0:
        try:
            joined = (task, namespaces & ~CLONE_NEWPID, pid)
            _exec_in_container(control, spec, request, streams, oom, joined)
        except BaseException as error:
            exit_with_failure(report, _step_of(error), error)
    report.close()
    return command, received.recv(REQUEST_BYTES_MAX)  # empty: exec closed the other end


def _exec_in_container(
    control: socket.socket,
    spec: LaunchSpec,
    request: ExecRequest,
    streams: tuple[int, ...],
    oom: str,
    joined: tuple[int, int, int],
) -> NoReturn:
    """Become the command, inside. Raises: StepError, OSError."""
    for entrance in open_cgroups(find_cgroup_paths(spec)):
        enter_cgroup(entrance)  # whose files are not to be seen inside
    task, namespaces, pid = joined
    users = open_userns(pid)
    first_id = read_first_id(pid) if users >= 0 else 0
    account = None if spec.layers else find_account(spec.user)  # as the task does
    outside = os.openpty() if request.has_terminal else None
    join_namespaces(task, namespaces)
    if spec.layers:
        account = find_image_account(spec.user)
    os.setsid()
    reset_process_state(oom)
    if outside is not None:
        leader, follower = _open_terminal(outside)
        size = WINDOW_SIZE.pack(request.rows, request.columns, 0, 0)
        fcntl.ioctl(follower, termios.TIOCSWINSZ, size)
        fcntl.ioctl(follower, termios.TIOCSCTTY, 0)
        rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, TERMINAL.pack(leader))
        control.sendmsg([b'{"terminal": true}'], [rights])
        streams = (follower, follower, follower)
    if account is not None or users >= 0:  # or it could not open them by name, as /dev/stderr
        for stream in set(streams):
            os.fchown(stream, find_owner(account, first_id)[0], -1)
    for target, stream in enumerate(streams):
        os.dup2(stream, target)
    confine(spec, account, users)
    run_command(request.argv, spec.environment | request.environment)


def _open_terminal(outside: tuple[int, int]) -> tuple[int, int]:
    """Return a terminal that has a name inside; one without where there is none to be had."""
    try:
        return os.openpty()
    except OSError:
        return outside


def _wait_for_command(control: socket.socket, command: int, task: int) -> int:
    """Return the command's wait status; ended when the task has, or nobody looks on any more."""
    ended = os.pidfd_open(command)
    poll = select.poll()
    for descriptor in (ended, task, control.fileno()):
        poll.register(descriptor, select.POLLIN)
    while True:
        ready = [descriptor for descriptor, _ in poll.poll()]
        if ended in ready:
            break
        message = control.recv(64) if control.fileno() in ready else b""
        if not message:
            _hang_up(command, ended)
            break
        with contextlib.suppress(ProcessLookupError):
            os.killpg(os.getpgid(command), int(message))
    return os.waitpid(command, 0)[1]


def _hang_up(command: int, ended: int) -> None:
    session = os.getsid(command)
    for number in (signal.SIGHUP, signal.SIGCONT):
        kill_all(find_session(session), number)
    deadline_s = time.monotonic() + HANG_UP_S
    while not has_ended(ended) and time.monotonic() < deadline_s:
        time.sleep(0.01)
    kill_all([command, *find_session(session)])
