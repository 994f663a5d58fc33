"""The first process of a container, from its fork to its command; in its supervisor's memory."""

import contextlib
import json
import os
import select
import signal
import socket
import sys
from typing import NamedTuple, NoReturn

from agent.containerizer.cgroup_setup import (
    CgroupPaths,
    decode_cgroup_paths,
    encode_cgroup_paths,
    find_cgroup_paths,
)
from agent.containerizer.handover import Program, forget_imports, replace_self
from agent.containerizer.linux.bind_mounts import link_binds, make_mount_points
from agent.containerizer.linux.mounts import move_mount
from agent.containerizer.linux.namespaces import (
    CLONE_NEWCGROUP,
    CLONE_NEWNET,
    CLONE_PARENT,
    close_all_but,
    close_on_exec_from,
    fork_raw,
    join_namespaces,
    set_die_with_parent,
    set_hostname,
    unshare_namespaces,
)
from agent.containerizer.linux.passwd import Account, find_account, find_image_account
from agent.containerizer.linux.prebuilt_rootfs import poll_events, prebuild_until_request
from agent.containerizer.linux.privileges import needs_root
from agent.containerizer.linux.processes import read_start_ticks
from agent.containerizer.linux.rootfs import (
    RootMounts,
    enter_root,
    make_directories,
    open_cgroup_mounts,
    open_root_mounts,
)
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.linux.userns import find_first_id, find_owner
from agent.containerizer.runtime_dir import (
    LaunchSpec,
    PidRecord,
    StepError,
    decode_spec,
    encode_pid,
    encode_spec,
    read_spec,
    write_pid,
)
from agent.containerizer.supervisor.child_exec import EXEC, confine, explain_exec, find_paths
from agent.containerizer.supervisor.console import OUTPUT, open_console

HANDLED_SIGNALS = (
    signal.SIGPIPE,
    signal.SIGXFSZ,
    signal.SIGTERM,
)  # signals that we treat in our own way
BEGIN, GO = b"begin ", b"go"
APART, READY = b"apart", b"ready"  # a copy of who would be the task has a runtime make it
MESSAGE_BYTES_MAX = 8192
OOM_FIRST = "1000"  # the kernel ends it before all others when the machine is out of memory
TEXT_CHARS_MAX = 500  # of an error; a character takes up to 12 bytes of the message
NOWHERE = {"version": 1, "directories": {"cpu": "/none", "pids": "/none"}, "port_groups": "/none"}
REHEARSED = encode_spec(LaunchSpec("none", [], {}, "/", 0, 0, 0, "", "", True, NOWHERE))


class Progress:
    """The step of the launch that is being done, for whoever hears that it failed."""

    step = "order"


class AbandonedError(Exception):
    """Nobody wants the task any more."""


class Birth(NamedTuple):
    """What a supervisor gives to who will be its task, in memory that it lends."""

    control: socket.socket  # where it is told of the start
    orders: socket.socket  # of the launcher: a directory, BEGIN with its groups, GO: they hold us
    lifeline: int  # of pid 1, which stays once a byte has come; -1: there is none
    record: PidRecord  # without the task
    template: TemplateNamespaces


def begin_task(birth: Birth) -> Program | None:
    """Do all that comes before the command, and return that; None: there will be none.

    The supervisor is told who we are when the record says it, what streams we have, and the step
    that failed. Either's other end closing early ends us.
    """
    progress = Progress()
    try:
        return _become_task(birth, progress)
    except AbandonedError:
        return None
    except BaseException as error:
        _tell_failure(birth.control, progress.step, error)
        return None


def _become_task(birth: Birth, progress: Progress) -> Program | None:
    control, orders, template = birth.control, birth.orders, birth.template
    set_die_with_parent(is_bound=True)
    reset_signals()
    os.umask(0o022)
    links = {control.fileno(), orders.fileno(), birth.lifeline} - {-1}
    close_all_but(sorted({0, 1, 2, *links, *template.descriptors()}))
    ready = None
    if not poll_events({orders.fileno(): select.POLLIN}, 0):  # nobody waits yet
        _rehearse(template)
        ready = prebuild_until_request(orders, template) if birth.record.init else None
    directory, network = _hear_with_handle(orders)
    spec = read_spec(directory)
    ready = ready and ready.take_if_suitable(spec)
    progress.step = "hostname"
    _be_told_apart(spec)
    if not spec.console and template.carrier >= 0:
        spec = spec._replace(console=OUTPUT)
    if spec.runtime:
        for _ in (BEGIN, GO):
            _hear(orders)
        _leave_to_runtime(control, spec, directory, template, network)
        return None
    account, mounts = _gather(spec, template, progress, has_top=ready is None)
    cgroups = decode_cgroup_paths(_hear(orders).removeprefix(BEGIN).decode())
    progress.step = "cgroup"
    if cgroups.birthplace:
        replace_self(cgroups.birthplace)
        set_die_with_parent(is_bound=True)
    entrances = open_cgroups(cgroups)
    while len(entrances) > 1:
        enter_cgroup(entrances.pop(0))
    groups = open_cgroup_mounts(cgroups) if mounts else []
    _hear(orders)
    _record_start(birth, directory, progress)
    progress.step = "network"
    if network >= 0:
        join_namespaces(network, CLONE_NEWNET)
        os.close(network)
    forget_imports()
    if mounts:
        progress.step = "root"
        work_dir = os.path.dirname(os.path.dirname(directory))
        enter_root(spec, mounts, groups, template, work_dir, ready)
    users = mounts.users if mounts else -1
    account = _settle(spec, account, users, progress)
    for entrance in entrances:
        enter_cgroup(entrance)
    return _find_command(control, spec, account, users, progress, cgroups)


def _leave_to_runtime(
    control: socket.socket,
    spec: LaunchSpec,
    directory: str,
    template: TemplateNamespaces,
    network: int,
) -> None:
    """Have a copy of us see to it that a runtime makes the container."""
    from agent.containerizer.oci.create import create_container  # few need what it takes

    control.send(APART)
    if fork_raw(CLONE_PARENT):
        return
    try:
        create_container(control, spec, directory, template, network)
    except BaseException as error:
        exit_with_failure(control, "runtime", error)


def _record_start(birth: Birth, directory: str, progress: Progress) -> None:
    """Write who we are for others than our supervisor, who has to live until then."""
    progress.step = "record"
    pid = int(os.readlink("/proc/self"))  # as the machine sees it
    record = encode_pid(birth.record._replace(pid=pid, start_ticks=read_start_ticks(pid)))
    birth.control.send(describe_start(directory, record))
    write_pid(directory, record)
    set_die_with_parent(is_bound=False)
    if poll_events({birth.control.fileno(): 0}, 0):  # it had just ended: others may have looked
        raise AbandonedError
    if birth.lifeline >= 0:
        os.write(birth.lifeline, GO)


def describe_start(directory: str, record: bytes) -> bytes:
    """Return what an agent is told of a container that began."""
    container = json.dumps(os.path.basename(directory)).encode()
    return b'{"container": %s, "started": %s}' % (container, record)


def _gather(
    spec: LaunchSpec, template: TemplateNamespaces, progress: Progress, *, has_top: bool
) -> tuple[Account | None, RootMounts | None]:
    """Return who the order's user is on the machine, and what of it the container shall see.

    None: root, or a user of its image; nothing, for it sees all.
    """
    progress.step = "user"
    account = None if spec.layers else find_account(spec.user)
    progress.step = "volumes"
    if spec.has_namespaces:
        make_mount_points(spec.sandbox, spec.binds, account)
        # Root has users of its own around it; others are nobody special outside either.
        users = template.users if account is None and not needs_root(spec) else -1
        progress.step = "root"
        return account, open_root_mounts(spec, users, has_top=has_top)
    if spec.layers:
        raise StepError("root", "a root file system of its own needs namespaces")
    link_binds(spec.sandbox, spec.binds, account)
    return account, None


def _settle(
    spec: LaunchSpec, account: Account | None, users: int, progress: Progress
) -> Account | None:
    """Have the sandbox belong to who the command runs as; return who that is, as for `confine`."""
    if spec.layers:
        progress.step = "user"
        account = find_image_account(spec.user)
    progress.step = "sandbox"
    if account is not None:
        uid, gid = find_owner(account, find_first_id(users))
        os.chown(spec.sandbox, uid, gid, follow_symlinks=False)
    if users < 0:
        open_output(spec.sandbox, account)
    return account


def _find_command(
    control: socket.socket,
    spec: LaunchSpec,
    account: Account | None,
    users: int,
    progress: Progress,
    cgroups: CgroupPaths,
) -> Program:
    """Give up all that is ours, and return the command; `account` and `users` as for `confine`."""
    if spec.has_namespaces:
        unshare_namespaces(CLONE_NEWCGROUP)  # whose top is where we are now
    os.setsid()  # not before: the kernel may share out its time by sessions, too
    progress.step = "privileges"
    confine(spec, account, users)
    progress.step = "sandbox"
    if users >= 0:  # for whom we were before, the disk has no owner
        open_output(spec.sandbox, None)
    if spec.console:
        progress.step = "console"
        if spec.console != OUTPUT:
            spec.environment.setdefault("TERM", "xterm")
        open_console(spec.console, control, encode_cgroup_paths(cgroups))
    progress.step = EXEC
    paths = find_paths(spec.argv, spec.environment)

    def tell(fault: OSError) -> None:
        _tell_failure(control, EXEC, explain_exec(spec.argv[0], fault))

    close_on_exec_from(3)
    return Program(paths, spec.argv, spec.environment, tell)


def _hear(control: socket.socket) -> bytes:
    """Return the launcher's next message. Raises: AbandonedError."""
    message = control.recv(MESSAGE_BYTES_MAX)
    if not message:
        raise AbandonedError
    return message


def _hear_with_handle(control: socket.socket) -> tuple[str, int]:
    """Return the next message, and the descriptor that came with it or -1.

    Raises: AbandonedError.
    """
    message, ancillary, _, _ = control.recvmsg(MESSAGE_BYTES_MAX, socket.CMSG_SPACE(4))
    if not message:
        raise AbandonedError
    return message.decode(), int.from_bytes(ancillary[0][2], sys.byteorder) if ancillary else -1


def _rehearse(template: TemplateNamespaces) -> None:
    """Do with an order that asks for nothing what each one takes.

    Memory that Python writes to is copied then, and not when somebody waits for a command.
    """
    spec = decode_spec(REHEARSED)
    with contextlib.suppress(OSError, StepError):
        mounts = _gather(spec, template, Progress(), has_top=False)[1]
        for tree in (mounts.sandbox, *(each for each, _ in mounts.files)) if mounts else ():
            os.close(tree)
    cgroups = find_cgroup_paths(spec)
    for look in (open_cgroups, open_cgroup_mounts):
        with contextlib.suppress(OSError):  # there are none, and not everybody may look
            look(cgroups)
    enter_cgroup(os.open("/dev/null", os.O_WRONLY | os.O_CLOEXEC))
    describe_start("none", encode_pid(PidRecord(1, read_start_ticks(1), 0, 0, 0, 0, "")))
    with contextlib.suppress(OSError):
        make_directories("/", 0)  # is there
        move_mount(-1, "/")  # is no tree
    paths = find_paths(["none"], spec.environment)
    Program(paths, ["none"], spec.environment, lambda _: None).take_if_suitable(0)


def _be_told_apart(spec: LaunchSpec) -> None:
    """Have the name that the order gives the machine, and a place among those that may be ended."""
    if spec.has_namespaces and spec.hostname:
        set_hostname(spec.hostname)
    if spec.is_revocable:
        write_oom_score(OOM_FIRST)


def exit_with_failure(control: socket.socket, step: str, error: BaseException) -> NoReturn:
    """Tell somebody why there will be no command, and end."""
    try:
        _tell_failure(control, step, error)
    finally:  # whose copy we are must not go on
        os._exit(127)


def _tell_failure(control: socket.socket, step: str, error: BaseException) -> None:
    text = str(error)
    if isinstance(error, StepError):
        step, text = error.step, error.text
    elif isinstance(error, OSError) and error.strerror:
        text = f"{error.strerror} [errno {error.errno}]"
        text += f": {error.filename}" if error.filename else ""
    with contextlib.suppress(OSError):  # nobody wants to know
        control.send(json.dumps([step, text[:TEXT_CHARS_MAX]]).encode())


def reset_process_state(oom: str) -> None:
    """Undo what the launcher is and the command must not be."""
    reset_signals()
    write_oom_score(oom)
    os.umask(0o022)


def reset_signals() -> None:
    """Treat them as a command expects it."""
    for number in HANDLED_SIGNALS:
        signal.signal(number, signal.SIG_DFL)


def open_cgroups(cgroups: CgroupPaths) -> list[int]:
    """Return what `enter_cgroup` takes; the last one bounds processor time, where any does.

    A task enters that late: with little of it, on a busy machine, the rest would take long.
    """
    return [os.open(path, os.O_WRONLY | os.O_CLOEXEC) for path in cgroups.entrances]


def enter_cgroup(entrance: int) -> None:
    os.write(entrance, b"0")
    os.close(entrance)


def write_oom_score(value: str) -> None:
    try:
        handle = os.open("/proc/self/oom_score_adj", os.O_WRONLY | os.O_CLOEXEC)
        os.write(handle, value.encode())
        os.close(handle)
    except OSError:  # a hint to the kernel, no promise of ours
        return


def open_output(sandbox: str, account: Account | None) -> None:
    """Have nothing as input and files in a sandbox as output."""
    handle = os.open("/dev/null", os.O_RDONLY)
    os.dup2(handle, 0)
    flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
    for target, name in ((1, "stdout"), (2, "stderr")):
        handle = os.open(f"{sandbox}/{name}", flags, 0o644)
        if account is not None:
            os.fchown(handle, account.uid, account.gid)
        os.dup2(handle, target)
