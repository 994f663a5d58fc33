"""The supervisor: one process per container that starts the task, waits and records its exit.

It outlives the launcher and the agent. The files that it writes in the runtime directory are
authoritative; its reply to the agent only saves the agent from reading them.
"""

import contextlib
import json
import os
import resource
import signal
import socket
import struct
import time
import traceback
from collections.abc import Callable
from typing import NamedTuple, NoReturn

from agent.cgroups.hierarchy import Counters, Hierarchy
from agent.cgroups.mounts import restore_hierarchy
from agent.containerizer import runtime_dir
from agent.containerizer.cgroup_setup import decode_cgroup_paths
from agent.containerizer.grace_period import KILLING, STOPPING, find_task_processes
from agent.containerizer.linux.namespaces import (
    CLONE_NEWPID,
    block_all_signals,
    join_namespaces,
    set_process_name,
    set_subreaper,
)
from agent.containerizer.linux.processes import (
    end_descendants,
    kill_all,
    kill_descendants,
    open_pidfd,
    read_start_ticks,
)
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.runtime_dir import ExitRecord, PidRecord, StepError
from agent.containerizer.supervisor.child_setup import ChildContext, run_child
from agent.containerizer.supervisor.console import OUTPUT, Console
from agent.containerizer.supervisor.control import (
    CREATED,
    CREDENTIALS,
    GO,
    MESSAGE_BYTES_MAX,
    USES_RUNTIME,
    encode_start_reply,
    receive,
)
from agent.containerizer.supervisor.init import start_init
from agent.containerizer.supervisor.log_forwarder import LogForwarder
from agent.containerizer.supervisor.log_trim import trim_outputs

DESCRIPTORS = struct.Struct("2i")  # The claim file and the connection to the agent.
AWAITED_SIGNALS = (signal.SIGCHLD, signal.SIGTERM)
EMPTY_TRIES_MAX = 2000  # At 5 ms each: a killed cgroup gets 10 s to become empty.
# A task that exits within this time needs no log forwarder: a pipe buffers 64 KiB.
FORWARDER_DELAY_S = 0.02
FORWARDER_RETRY_S = 0.1  # After a failed fork.
# The interval at which a stopping container is checked for processes. It doubles up to the maximum.
STOPPING_POLL_S_MIN, STOPPING_POLL_S_MAX = 0.002, 0.1
RECORD_TRIES_MAX = 60  # At 1 s each: a full disk may have space again by then.


class LauncherState(NamedTuple):
    """Values that the launcher determines once for all supervisors."""

    boot_id: str
    task_oom_score: str  # The oom_score_adj of tasks. Supervisors keep the launcher's lower one.
    template: TemplateNamespaces


class ChildLostError(Exception):
    """The child was killed or abandoned the launch before it executed the command."""


class Supervisor:
    """Runs one container. All signals stay blocked; see `grace_period` for their meanings."""

    def __init__(self, state: LauncherState) -> None:
        """Create a supervisor that has no container yet."""
        self._state = state
        self._directory = ""
        self._init = 0  # 0 if the container has no pid namespace.
        self._task = 0
        self._control: socket.socket | None = None
        self._console: Console | None = None
        self._forwarder: LogForwarder | None = None
        self._is_interrupted = False  # Whether the host's init system has sent SIGTERM.
        self._kill_at_s: float | None = None  # The end of the grace period after that SIGTERM.

    def prepare(self, launcher: socket.socket, *, is_namespaced: bool) -> None:
        """Fork init and the child that will become the task, before a launch is requested.

        The child reads its instructions from `launcher`.
        Raises: OSError.
        """
        set_subreaper()
        with contextlib.ExitStack() as cleanup:
            template = self._state.template.with_new_userns(os.getpid())
            if template.users >= 0:
                cleanup.callback(os.close, template.users)
            lifeline = -1
            if is_namespaced:
                self._init, lifeline = start_init(template.mounts)
                cleanup.callback(os.close, lifeline)
                cleanup.callback(_restore_pid_namespace)
            control, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            cleanup.callback(child_end.close)
            control.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
            record, oom_score = self._pid_record(0), self._state.task_oom_score
            block_all_signals()
            self._task = os.fork()
            if self._task == 0:
                run_child(ChildContext(child_end, launcher, lifeline, record, template, oom_score))
            self._control = control

    def supervise(self, directory: str, reply: Callable[[bytes], None]) -> None:
        """Run the container to its end. `reply` receives the result of the launch.

        Raises: ChildLostError. Then `reply` was not called and no exit is recorded.
        """
        self._directory = directory
        try:
            started = self._wait_for_exec()
        except ChildLostError:
            self._kill_remaining()
            raise
        except (StepError, OSError) as error:
            failed = error if isinstance(error, StepError) else StepError("start", str(error))
            self._record_failure(failed)
            fields = {
                "container": os.path.basename(directory),
                "failed": [failed.step, failed.text],
            }
            reply(json.dumps(fields).encode())
            return
        reply(started)
        status, usage = self._wait_for_exit()
        if self._forwarder:
            self._forwarder.stop()
        self._kill_remaining()
        with contextlib.suppress(FileNotFoundError):  # The container was destroyed meanwhile.
            self._record_exit(status, usage)

    def _wait_for_exec(self) -> bytes:
        """Follow the child's messages until the command runs, and return the start reply.

        Raises: StepError, ChildLostError, OSError.
        """
        if self._control is None:
            raise StepError("fork", "the supervisor could not fork the task")
        with self._control as control:
            started, _ = receive(control)
            if started == USES_RUNTIME:
                started = self._start_with_runtime(control)
            streams, ancillary = receive(control)
            if not streams:
                raise ChildLostError
            # The pid changes if the child forks again to enter a v2 cgroup.
            self._task = json.loads(started)["started"]["pid"]
            kind, _, cgroups = streams.decode().partition("\n")
            handles = ancillary[socket.SCM_RIGHTS]
            if kind == OUTPUT:
                self._forwarder = LogForwarder(handles, decode_cgroup_paths(cgroups))
            else:
                self._console = Console(self._directory, kind, handles)
            receive(control)  # End of file, unless the exec failed.
        return started

    def _start_with_runtime(self, control: socket.socket) -> bytes:
        """Record the container that an OCI runtime creates, let it start, and return the reply."""
        # Import now: an upgrade may remove the files before the container exits.
        import agent.containerizer.oci.runtime  # noqa: F401

        message, ancillary = receive(control)
        if not message:
            raise StepError("start", "the process that calls the OCI runtime was killed")
        self._init = int(message.removeprefix(CREATED))
        task = CREDENTIALS.unpack(ancillary[socket.SCM_CREDENTIALS])[0]
        record = runtime_dir.encode_pid(self._pid_record(task))
        try:
            runtime_dir.write_pid(self._directory, record)
        except OSError as error:
            raise StepError("record", str(error)) from error
        with contextlib.suppress(ConnectionError):
            control.send(GO)
        return encode_start_reply(self._directory, record)

    def _pid_record(self, task: int) -> PidRecord:
        """Return the processes of the container. `task` is 0 while its pid is unknown."""
        return PidRecord(
            pid=task,
            start_ticks=read_start_ticks(task) if task else 0,
            init=self._init,
            init_ticks=read_start_ticks(self._init) if self._init else 0,
            supervisor=os.getpid(),
            supervisor_ticks=read_start_ticks(os.getpid()),
            boot_id=self._state.boot_id,
        )

    def _wait_for_exit(self) -> tuple[int, resource.struct_rusage]:
        """Return the task's wait status and usage. Keep a log forwarder running until then.

        During a grace period, also wait for the other processes of the container.
        """
        forwarder = self._forwarder
        start_at_s = time.monotonic() + FORWARDER_DELAY_S if forwarder else None
        ended, pause_s = None, STOPPING_POLL_S_MIN
        while True:
            try:
                pid, status, usage = os.wait4(-1, os.WNOHANG)
            except ChildProcessError:
                assert ended is not None
                return ended
            if pid == self._task and ended is None:
                ended = status, usage
                pending = signal.sigpending()
                if signal.SIGTERM in pending and KILLING not in pending:
                    self._interrupt()  # The task reacted to the shutdown before this process did.
                if STOPPING not in pending and not self._is_interrupted:
                    return ended
            elif pid == 0:
                if ended and not self._has_processes():
                    return ended
                if forwarder and start_at_s is not None and time.monotonic() >= start_at_s:
                    start_at_s = _start_forwarder(forwarder)
                wake_at_s = start_at_s
                if ended:  # Init reaps the orphans, so their exits send no SIGCHLD here.
                    wake_at_s = time.monotonic() + pause_s
                    pause_s = min(2 * pause_s, STOPPING_POLL_S_MAX)
                if self._wait_for_kill(wake_at_s):
                    if ended:
                        return ended
                    self._kill_container()
            elif pid == self._init:  # It was killed from outside, and the task with it.
                self._init = 0
            elif forwarder and pid == forwarder.pid:
                forwarder.pid = 0
                if status:  # It was killed. Status 0 means that the task closed its output.
                    start_at_s = time.monotonic()

    def _wait_for_kill(self, wake_at_s: float | None) -> bool:
        """Wait for a signal or a deadline. Return whether the container must be killed now."""
        deadlines = [each for each in (wake_at_s, self._kill_at_s) if each is not None]
        if _wait_for_signal(min(deadlines, default=None)) == signal.SIGTERM:
            if KILLING in signal.sigpending():
                return True
            self._interrupt()
        if self._kill_at_s is None or time.monotonic() < self._kill_at_s:
            return False
        self._kill_at_s = None
        return True

    def _interrupt(self) -> None:
        """Start the grace period of a shutdown. The init system signals the task itself."""
        if not self._is_interrupted:
            self._is_interrupted = True
            self._kill_at_s = time.monotonic() + runtime_dir.read_grace(self._directory)

    def _has_processes(self) -> bool:
        """Return whether a process of the task is still running."""
        try:
            spec = runtime_dir.read_spec(self._directory)
        except FileNotFoundError:  # The container was destroyed meanwhile.
            return False
        hierarchy = restore_hierarchy(spec.hierarchy) if spec.hierarchy else None
        return bool(find_task_processes(os.getpid(), hierarchy, spec.container))

    def _kill_container(self) -> None:
        if self._init:
            kill_all([self._init])
        else:
            kill_descendants()

    def _kill_remaining(self) -> None:
        """Kill and reap all descendants."""
        if self._init:
            kill_all([self._init])
            # Init cannot finish exiting until our other children in its namespace are reaped.
            while os.wait()[0] != self._init:
                pass
        end_descendants()

    def _record_exit(self, status: int, usage: resource.struct_rusage) -> None:
        """Empty the cgroups, flush and trim the output, and write the exit record."""
        spec = runtime_dir.read_spec(self._directory)
        counters = Counters()
        if spec.hierarchy:
            hierarchy = restore_hierarchy(spec.hierarchy)
            _empty_cgroups(hierarchy, spec.container)
            counters = hierarchy.count(spec.container)
        if spec.runtime:
            from agent.containerizer.oci.runtime import delete_container

            delete_container(spec, self._directory)
        if self._console:
            self._console.finish(status)
        if self._forwarder:
            self._forwarder.drain()
        trim_outputs(spec.sandbox, spec.output_bytes_max)
        code = os.waitstatus_to_exitcode(status)
        record = ExitRecord(
            exit_code=max(code, 0),
            signal=max(-code, 0),
            cpu_ns=counters.cpu_ns or int((usage.ru_utime + usage.ru_stime) * 1e9),
            memory_peak_bytes=counters.memory_peak_bytes or usage.ru_maxrss * 1024,
            oom_kills=counters.oom_kills,
            is_interrupted=self._is_interrupted,
        )
        self._write_exit(record)

    def _record_failure(self, error: StepError) -> None:
        """Clean up after a failed launch, and record why the command never ran."""
        self._kill_remaining()
        with contextlib.suppress(FileNotFoundError):
            spec = runtime_dir.read_spec(self._directory)
            if spec.hierarchy:
                hierarchy = restore_hierarchy(spec.hierarchy)
                _empty_cgroups(hierarchy, spec.container)
                hierarchy.remove(spec.container)
        self._write_exit(ExitRecord(text=error.text, failed_step=error.step))

    def _write_exit(self, record: ExitRecord) -> None:
        for _ in range(RECORD_TRIES_MAX):
            try:
                runtime_dir.write_exit(self._directory, record)
            except FileNotFoundError:  # The container was destroyed meanwhile.
                return
            except OSError:
                time.sleep(1.0)
            else:
                return


def _restore_pid_namespace() -> None:
    """Create later children and threads in the supervisor's pid namespace, not the container's."""
    own = open_pidfd(os.getpid())
    join_namespaces(own, CLONE_NEWPID)
    os.close(own)


def _start_forwarder(forwarder: LogForwarder) -> float | None:
    """Start the log forwarder. Return the monotonic time of the next attempt if that fails."""
    try:
        forwarder.start()
    except OSError:
        return time.monotonic() + FORWARDER_RETRY_S
    return None


def _wait_for_signal(deadline_s: float | None) -> int:
    """Return the next of AWAITED_SIGNALS, or 0 when the monotonic deadline passes."""
    if deadline_s is None:
        return signal.sigwaitinfo(AWAITED_SIGNALS).si_signo
    received = signal.sigtimedwait(AWAITED_SIGNALS, max(0.0, deadline_s - time.monotonic()))
    return received.si_signo if received else 0


def _empty_cgroups(hierarchy: Hierarchy, container: str) -> None:
    for _ in range(EMPTY_TRIES_MAX):
        if hierarchy.kill(container):
            return
        time.sleep(0.005)


def run_supervisor(
    supervisor_fd: int, child_fd: int, is_namespaced: bool, state: LauncherState
) -> NoReturn:
    """Run as a supervisor in a newly forked process: wait for one container and supervise it.

    Both descriptors are sockets to the launcher, one for the supervisor and one for its child.
    Exit status 1 makes the launcher report the launch as broken. The agent then reads the runtime
    directory and launches the container again if its start was never recorded.
    """
    try:
        set_process_name("supervisor")
        supervisor = Supervisor(state)
        # An error here fails the launch that is assigned to this supervisor.
        with _open_socket(child_fd) as child_socket, contextlib.suppress(OSError):
            supervisor.prepare(child_socket, is_namespaced=is_namespaced)
        with _open_socket(supervisor_fd) as launcher:
            message, ancillary, _, _ = launcher.recvmsg(
                MESSAGE_BYTES_MAX, socket.CMSG_SPACE(DESCRIPTORS.size), socket.MSG_CMSG_CLOEXEC
            )
        if not message:  # The launcher no longer needs this supervisor.
            os._exit(0)
        claim, agent = DESCRIPTORS.unpack(ancillary[0][2])

        def reply(content: bytes) -> None:
            with contextlib.suppress(OSError):  # The next agent reads the runtime directory.
                os.write(agent, content)
            os.close(agent)

        supervisor.supervise(message.decode(), reply)
        os.close(claim)  # The lock on it has shown that the supervisor is alive.
    except ChildLostError:
        os._exit(1)
    except BaseException:
        traceback.print_exc()  # to launcher.log
        os._exit(1)
    os._exit(0)


def _open_socket(descriptor: int) -> socket.socket:
    return socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET, 0, descriptor)
