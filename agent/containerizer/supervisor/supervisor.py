"""One container's life: forked off the launcher, it starts the task, waits and records the end.

It outlives launcher and agent. What it writes in the runtime directory is the truth about the
container; its answer to the agent only spares reading it.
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
from types import FrameType
from typing import NamedTuple, NoReturn

from agent.cgroups.hierarchy import Counters, Hierarchy
from agent.cgroups.mounts import restore_hierarchy
from agent.containerizer import runtime_dir
from agent.containerizer.cgroup_setup import decode_cgroup_paths
from agent.containerizer.handover import lend, shares_memory
from agent.containerizer.linux.namespaces import (
    CLONE_NEWPID,
    block_signals,
    join_namespaces,
    set_subreaper,
)
from agent.containerizer.linux.processes import (
    end_descendants,
    kill_all,
    kill_descendants,
    read_start_ticks,
)
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.monitor import become_monitor
from agent.containerizer.runtime_dir import ExitRecord, PidRecord, StepError
from agent.containerizer.supervisor.child_setup import (
    APART,
    GO,
    READY,
    Birth,
    begin_task,
    describe_start,
    write_oom_score,
)
from agent.containerizer.supervisor.console import HANDLES, HANDLES_BYTES_MAX, OUTPUT, Console
from agent.containerizer.supervisor.init import start_init
from agent.containerizer.supervisor.log_forwarder import Carrier
from agent.containerizer.supervisor.log_trim import trim_outputs

CREDENTIALS = struct.Struct("3i")  # struct ucred: pid, uid, gid
ANSWER_BYTES_MAX = 8192


def await_created(control: socket.socket) -> tuple[int, int]:
    """Return the pids of a command and of its pid 1, both made by a runtime. Raises: StepError."""
    message, ancillary = hear(control)
    if not message.startswith(READY):
        if message:
            raise StepError(*json.loads(message))
        raise StepError("start", "the first process was killed before the command")
    for level, kind, content in ancillary:
        if level == socket.SOL_SOCKET and kind == socket.SCM_CREDENTIALS:
            return int(CREDENTIALS.unpack(content)[0]), int(message.removeprefix(READY))
    raise StepError("start", "the kernel did not tell the first process")


def hear(control: socket.socket) -> tuple[bytes, list[tuple[int, int, bytes]]]:
    """Return the task's next message with what the kernel adds; empty: there is none."""
    space = socket.CMSG_SPACE(CREDENTIALS.size) + socket.CMSG_SPACE(HANDLES_BYTES_MAX)
    try:
        message, ancillary, _, _ = control.recvmsg(ANSWER_BYTES_MAX, space, socket.MSG_CMSG_CLOEXEC)
    except BlockingIOError:
        return b"", []
    except ConnectionResetError:  # it left something unread; its last words come after this
        message, ancillary, _, _ = control.recvmsg(ANSWER_BYTES_MAX, space, socket.MSG_CMSG_CLOEXEC)
    return message, ancillary


SO_PASSCRED = 16
DESCRIPTORS = struct.Struct("2i")  # claim, connection to the agent
EMPTY_TRIES_MAX = 2000  # at 5 ms: what a killed group may take to become empty
BRIEF_S = 0.02  # who ends by then needs nobody who carries its output: pipes hold 64 KiB
CARRY_PAUSE_S = 0.1  # until memory for a process may be found
RECORD_TRIES_MAX = 60  # at 1 s: a full disk may be emptied by then

Answer = Callable[[bytes], None]


class LauncherState(NamedTuple):
    """What the launcher found out for all.

    `oom`: the score that tasks go back to; `spared`: that of those who look after them.
    """

    boot_id: str
    oom: str
    template: TemplateNamespaces
    spared: str = "0"


class Supervisor:
    """Starts one task and sees it end."""

    def __init__(self, known: LauncherState) -> None:
        """Make a supervisor without a container yet."""
        self._known = known
        self._directory = ""
        self._init = 0  # pid 1 of the task's namespace, if it has one
        self._task = 0
        self._control: socket.socket | None = None
        self._lent: set[int] = set()  # descriptors for the task alone
        self._has_runtime = False  # that made the container, and is to clear it away
        self._is_away = False  # children are born in the pid namespace of the task
        self._console: Console | None = None
        self._carrier: Carrier | None = None

    def begin(self, orders: socket.socket, *, is_namespaced: bool) -> None:
        """Do what there is to do before an order, and the order; return when the task has begun.

        `orders`: where the launcher says what that is. Raises: OSError, StepError.
        """
        template = self._known.template.with_new_userns(os.getpid())
        lifeline = -1
        if is_namespaced:  # while SIGCHLD is ignored: then the kernel reaps what pid 1 inherits
            self._init, lifeline = start_init(template.mounts)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        set_subreaper()
        control, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        control.setsockopt(socket.SOL_SOCKET, SO_PASSCRED, 1)
        birth = Birth(theirs, orders, lifeline, self._identify(0), template)
        write_oom_score(self._known.oom)  # now: later the kernel looks for all who have our memory
        block_signals(is_all=True)
        self._task = lend(lambda: begin_task(birth))
        self._control = control
        control.setblocking(not shares_memory())  # it has said all by now
        theirs.close()
        self._lent = {lifeline, template.users} - {-1, self._known.template.users}
        self._is_away = is_namespaced

    def _come_home(self) -> None:
        """Have threads, and who carries output, in our own pid namespace."""
        if self._is_away:
            home = os.pidfd_open(os.getpid())
            join_namespaces(home, CLONE_NEWPID)
            os.close(home)
            self._is_away = False

    def _settle(self) -> None:
        """Be what supervisors are, now that nobody waits for us."""
        self._come_home()
        signal.signal(signal.SIGTERM, self._kill_tree)
        block_signals([signal.SIGCHLD])  # for who waits for the end
        write_oom_score(self._known.spared)
        for handle in self._lent:
            os.close(handle)
        self._lent.clear()

    def supervise(self, directory: str, answer: Answer, claim: int) -> None:
        """Run the container to its end; `answer` is told once how the start went.

        `claim`: that of the container; a monitor says there how it ended.
        """
        self._directory = directory
        try:
            started = self._start()
        except (StepError, OSError) as error:
            self._settle()
            failed = error if isinstance(error, StepError) else StepError("start", str(error))
            self._give_up(failed)
            words = {"container": os.path.basename(directory), "failed": [failed.step, failed.text]}
            answer(json.dumps(words).encode())
            return
        answer(started)
        self._leave(claim)
        self._settle()
        status, usage = self._await_end()
        with contextlib.suppress(FileNotFoundError):  # destroyed while it ended: nobody asks
            self._conclude(status, usage)

    def _leave(self, claim: int) -> None:
        """Go on as a monitor, which takes little memory; returns where that cannot be."""
        if not self._carrier or not self._init or self._has_runtime:
            return
        signal.sigtimedwait([signal.SIGCHLD], 0)  # of who went on as the task
        if not self._has_ended():
            # Clearing our memory away takes a while, and the agent shall hear of the start first.
            woken = signal.sigtimedwait([signal.SIGCHLD, signal.SIGTERM], BRIEF_S)
            if woken and woken.si_signo == signal.SIGTERM:
                os.kill(os.getpid(), signal.SIGTERM)  # for who comes after us
        with contextlib.suppress(OSError):
            self._come_home()
            write_oom_score(self._known.spared)
            runtime_dir.prepare_claim(claim, self._task, self._init)
            become_monitor(self._known.template.monitor, claim, self._directory, self._carrier)

    def _start(self) -> bytes:
        """Hear how the command was begun; return the answer. Raises: StepError, OSError."""
        control = self._control
        if control is None:
            raise StepError("fork", "no process could be forked")
        answer, _ = hear(control)
        if answer == APART:
            answer = self._start_apart(control)
        if not answer:
            raise StepError("start", "the first process was killed before the command")
        if not answer.startswith(b"{"):
            raise StepError(*json.loads(answer))
        self._task = json.loads(answer)["started"]["pid"]  # it may have been replaced
        message, ancillary = hear(control)
        kind, _, groups = message.decode().partition("\n")
        if kind in HANDLES:
            handles = next(each for _, what, each in ancillary if what == socket.SCM_RIGHTS)
            if kind == OUTPUT:
                places = decode_cgroup_paths(groups)
                self._carrier = Carrier(self._known.template.carrier, handles, places)
            else:
                self._come_home()
                self._console = Console(self._directory, kind, handles)
            message, _ = hear(control)
        control.close()
        if message:
            raise StepError(*json.loads(message))
        return answer

    def _start_apart(self, control: socket.socket) -> bytes:
        """Have a container begun that a runtime has made; return the answer."""
        import agent.containerizer.oci.runtime  # noqa: F401 - now: later it may be gone

        control.setblocking(True)
        self._has_runtime = True
        self._task, self._init = await_created(control)
        started = runtime_dir.encode_pid(self._identify(self._task))
        try:
            runtime_dir.write_pid(self._directory, started)
        except OSError as error:
            raise StepError("record", str(error)) from error
        with contextlib.suppress(ConnectionError):
            control.send(GO)
        return describe_start(self._directory, started)

    def _identify(self, task: int) -> PidRecord:
        """Return who belongs to the container; `task`: 0 while nobody is that."""
        return PidRecord(
            pid=task,
            start_ticks=read_start_ticks(task) if task else 0,
            init=self._init,
            init_ticks=read_start_ticks(self._init) if self._init else 0,
            supervisor=os.getpid(),
            supervisor_ticks=read_start_ticks(os.getpid()),
            boot_id=self._known.boot_id,
        )

    def _await_end(self) -> tuple[int, resource.struct_rusage]:
        """Wait for the task, end its descendants; return its wait status and what they used."""
        if self._carrier and not self._has_ended():
            signal.sigtimedwait([signal.SIGCHLD], BRIEF_S)
        block_signals()
        self._carry()
        while True:
            pid, status, usage = os.wait4(-1, 0)
            if pid == self._task:
                break
            if pid == self._init:  # somebody killed it, and with it the task
                self._init = 0
            if self._carrier and pid == self._carrier.pid:
                self._carrier.pid = 0
                if status:  # somebody killed it; else the task has closed its outputs
                    self._carry()
        self._task = 0
        if self._carrier:
            self._carrier.stop()
        self._end_rest()
        return status, usage

    def _carry(self) -> None:
        """Have what the task writes carried to its files."""
        while self._carrier and not self._has_ended():
            try:
                self._carrier.start()
            except OSError:
                time.sleep(CARRY_PAUSE_S)
            else:
                return

    def _has_ended(self) -> bool:
        """Whether the task is over; it stays to be reaped."""
        look = os.WEXITED | os.WNOHANG | os.WNOWAIT
        return os.waitid(os.P_PID, self._task, look) is not None

    def _end_rest(self) -> None:
        """Leave no descendant; pid 1 takes all of its namespace along."""
        if self._init:
            kill_all([self._init])
            # Pid 1 waits for us to reap those that are ours.
            while os.wait()[0] != self._init:
                pass
        end_descendants()

    def _conclude(self, status: int, usage: resource.struct_rusage) -> None:
        """End whatever is left, and record the end."""
        spec = runtime_dir.read_spec(self._directory)
        counters = Counters()
        if spec.hierarchy:
            hierarchy = restore_hierarchy(spec.hierarchy)
            _empty_groups(hierarchy, spec.container)
            counters = hierarchy.count(spec.container)
        if spec.runtime:
            from agent.containerizer.oci.runtime import delete_container  # few need what it takes

            delete_container(spec, self._directory)
        cpu_ns = counters.cpu_ns or int((usage.ru_utime + usage.ru_stime) * 1e9)
        peak_bytes = counters.memory_peak_bytes or usage.ru_maxrss * 1024
        if self._console:
            self._console.finish(status)
        if self._carrier:
            self._carrier.finish()
        trim_outputs(spec.sandbox, spec.output_bytes_max)
        counters = counters._replace(cpu_ns=cpu_ns, memory_peak_bytes=peak_bytes)
        self._record(_describe_end(status, counters))

    def _give_up(self, error: StepError) -> None:
        """Leave nothing running and record why the command never ran."""
        if self._task:
            kill_all([self._task])
            os.waitpid(self._task, 0)
        self._end_rest()
        with contextlib.suppress(FileNotFoundError):
            spec = runtime_dir.read_spec(self._directory)
            if spec.hierarchy:
                hierarchy = restore_hierarchy(spec.hierarchy)
                _empty_groups(hierarchy, spec.container)
                hierarchy.remove(spec.container)
        self._record(ExitRecord(text=error.text, failed_step=error.step))

    def _record(self, record: ExitRecord) -> None:
        for _ in range(RECORD_TRIES_MAX):
            try:
                runtime_dir.write_exit(self._directory, record)
            except FileNotFoundError:  # destroyed while it ended: nobody asks any more
                return
            except OSError:
                time.sleep(1.0)
            else:
                return

    def _kill_tree(self, number: int, frame: FrameType | None) -> None:
        """Answer the agent's SIGTERM: end everything; `_await_end` sees it happen."""
        if self._init and self._task:
            kill_all([self._init])
        elif self._task:
            kill_descendants()


def _empty_groups(hierarchy: Hierarchy, container: str) -> None:
    for _ in range(EMPTY_TRIES_MAX):
        if hierarchy.kill(container):
            return
        time.sleep(0.005)


def _describe_end(status: int, counters: Counters) -> ExitRecord:
    code = os.waitstatus_to_exitcode(status)
    return ExitRecord(
        exit_code=max(code, 0),
        signal=max(-code, 0),
        cpu_ns=counters.cpu_ns,
        memory_peak_bytes=counters.memory_peak_bytes,
        oom_kills=counters.oom_kills,
    )


def run_supervisor(link: int, orders: int, is_namespaced: bool, known: LauncherState) -> NoReturn:
    """Wait on `link` for a container, and supervise it; the process ends with it in any case."""
    try:
        launcher, heard = (
            socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET, 0, each) for each in (link, orders)
        )
        supervisor = Supervisor(known)
        with contextlib.suppress(OSError, StepError):  # told when somebody wants a container of us
            supervisor.begin(heard, is_namespaced=is_namespaced)
        heard.close()
        message, ancillary, _, _ = launcher.recvmsg(
            ANSWER_BYTES_MAX, socket.CMSG_SPACE(DESCRIPTORS.size), socket.MSG_CMSG_CLOEXEC
        )
        launcher.close()
        if not message:  # the launcher ended without a use for us
            os._exit(0)
        claim, agent = DESCRIPTORS.unpack(ancillary[0][2])  # the claim stays locked while we live
        directory = message.decode()

        def answer(words: bytes) -> None:
            with contextlib.suppress(OSError):  # the agent went: its successor reads the records
                os.write(agent, words)
            os.close(agent)

        supervisor.supervise(directory, answer, claim)
        os.close(claim)
    except BaseException:
        traceback.print_exc()  # into the launcher's log
        os._exit(1)
    os._exit(0)
