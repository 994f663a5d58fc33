"""The exec helper: a fork of the launcher that runs one more command in a running container.

The command gets the task's namespaces, cgroups, user and restrictions. It is killed when the task
exits or the agent closes the connection.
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
    open_pidfd,
    open_process,
)
from agent.containerizer.linux.userns import find_owner, read_first_id
from agent.containerizer.runtime_dir import LaunchSpec, StepError, read_pid, read_spec
from agent.containerizer.secret_storage import add_variables
from agent.containerizer.supervisor.child_exec import confine, reset_process_state, run_command
from agent.containerizer.supervisor.control import exit_with_failure

WINDOW_SIZE = struct.Struct("4H")  # struct winsize: rows, columns, and two unused pixel sizes
LAUNCHER = "launcher"  # The failed step when the launcher, not the task, lacks a resource.
HANG_UP_S = 2.0  # From SIGHUP to SIGKILL after the client disconnects.


def run_exec_helper(control: socket.socket, directory: str, oom: str) -> NoReturn:
    """Run the command that `control` requests, report its exit status there, and exit."""
    try:
        _run_session(control, directory, oom)
    except (StepError, OSError) as error:
        exit_with_failure(control, _step_of(error), error)
    except BaseException:
        traceback.print_exc()  # to launcher.log
        os._exit(1)
    os._exit(0)


def _step_of(error: BaseException) -> str:
    is_exhausted = isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE)
    return LAUNCHER if is_exhausted else "enter"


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
        raise StepError("enter", "the task is not running")
    spec = add_variables(spec)
    namespaces = find_foreign_namespaces(record.pid)
    set_subreaper()
    if spec.runtime:
        # Imported late, to keep these modules out of the memory of every supervisor.
        from agent.containerizer.oci.exec import enter_container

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
    if not namespaces & CLONE_NEWPID:  # In a pid namespace, orphans die with the container.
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
    """Fork the command. Return its pid and its failure message, which is empty if it started.

    `joined` holds the task's pidfd, the flags of the namespaces to join, and the task's pid.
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
    return command, received.recv(REQUEST_BYTES_MAX)  # Empty if the exec closed the socket.


def _exec_in_container(
    control: socket.socket,
    spec: LaunchSpec,
    request: ExecRequest,
    streams: tuple[int, ...],
    oom: str,
    joined: tuple[int, int, int],
) -> NoReturn:
    """Enter the container and execute the command. Raises: StepError, OSError."""
    for join_file in open_cgroups(find_cgroup_paths(spec)):
        enter_cgroup(join_file)  # Now, because these files are read-only inside.
    task, namespaces, pid = joined
    users = open_userns(pid)
    first_id = read_first_id(pid) if users >= 0 else 0
    account = None if spec.layers else find_account(spec.user)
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
    if account is not None or users >= 0:  # Lets the command reopen /dev/stderr.
        for stream in set(streams):
            os.fchown(stream, find_owner(account, first_id, spec.high_ids)[0], -1)
    for target, stream in enumerate(streams):
        os.dup2(stream, target)
    confine(spec, account, users)
    run_command(request.argv, spec.environment | request.environment)


def _open_terminal(outside: tuple[int, int]) -> tuple[int, int]:
    """Open a pty of the container's own devpts, or fall back to the host's pty `outside`."""
    try:
        return os.openpty()
    except OSError:
        return outside


def _wait_for_command(control: socket.socket, command: int, task: int) -> int:
    """Relay signals and return the wait status. Hang up if the task exits or the client leaves."""
    ended = open_pidfd(command)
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
