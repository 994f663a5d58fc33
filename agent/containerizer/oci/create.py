"""The creation of a container by a runtime, in the place of a task that isolates itself.

The supervisor sees no difference: it hears of a first process, which is its child as soon as the
runtime has ended, and says when the command may begin.
"""

import contextlib
import json
import os
import socket
from typing import NoReturn

from agent.containerizer.cgroup_setup import describe_places, find_places, number_device
from agent.containerizer.linux.namespaces import CLONE_NEWNET, join_namespaces
from agent.containerizer.linux.template_namespaces import Enclosure
from agent.containerizer.linux.userns import find_first_id, find_owner
from agent.containerizer.oci.cgroups import enter_port_group, hide_groups, name_groups
from agent.containerizer.oci.init import start_first
from agent.containerizer.oci.rootfs import set_stage
from agent.containerizer.oci.runtime import (
    CONFIGURATION,
    ask_runtime,
    check_command,
    explain_command,
)
from agent.containerizer.oci.spec import Room, configure
from agent.containerizer.oci.terminal import TerminalSocket
from agent.containerizer.runtime_dir import Order, StepError
from agent.containerizer.supervisor.child_setup import GO, READY, open_output
from agent.containerizer.supervisor.console import TERMINAL, open_pipes, send_console
from agent.containerizer.supervisor.supervisor import CREDENTIALS

PID = "runtime.pid"


def create_container(
    control: socket.socket, order: Order, directory: str, enclosure: Enclosure, network: int
) -> NoReturn:
    """Have a container made, tell `control` of it, and have it started once that says so.

    `network`: a namespace for it, or -1. Raises: StepError, OSError.
    """
    check_command(order.argv)
    groups = describe_places(find_places(order))
    enter_port_group(order)
    hide_groups(order)
    if network >= 0:  # the runtime leaves it as it is: runc could not have a command join it later
        join_namespaces(network, CLONE_NEWNET)
        os.close(network)
    room = set_stage(order, enclosure, os.path.dirname(directory))
    first, lifeline = start_first(enclosure, has_users=room.users >= 0)
    spaces = {"pid": f"/proc/{first}/ns/pid"}
    if room.users >= 0:
        spaces["user"] = f"/proc/{first}/ns/user"
    devices = tuple((path, *number_device(path)) for path in order.devices)
    _write_configuration(order, directory, room._replace(namespaces=spaces, devices=devices))
    _open_output(order, room)
    _create(control, order, directory, first, groups)
    if not control.recv(64):  # nobody wants it any more, and it ends with its pid 1
        os._exit(0)
    ask_runtime(order, directory, "start", order.container)
    os.write(lifeline, GO)
    os._exit(0)


def _write_configuration(order: Order, directory: str, room: Room) -> None:
    with open("/proc/self/oom_score_adj", encoding="ascii") as file:
        oom = int(file.read())
    with open(f"{directory}/{CONFIGURATION}", "w", encoding="utf-8") as file:
        json.dump(configure(order, room, name_groups(order), oom), file)


def _open_output(order: Order, room: Room) -> None:
    """Open the files of the outputs as the container's user, who may open them again inside."""
    sandbox = next(each.source for each in room.shown if each.path == order.sandbox)
    uid, gid = find_owner(room.account, find_first_id(room.users))
    os.chown(sandbox, uid, gid)
    os.chdir(sandbox)
    os.setegid(gid)
    os.seteuid(uid)
    open_output(".", None)
    os.seteuid(0)
    os.setegid(0)
    os.chdir("/")


def _create(control: socket.socket, order: Order, directory: str, first: int, groups: str) -> None:
    """Have it made with our streams or a console, and tell `control` of its command and pid 1."""
    words = ["create", "--bundle", directory, "--pid-file", f"{directory}/{PID}"]
    terminal, given = None, []
    if order.console == TERMINAL:
        terminal = TerminalSocket(directory)
        words += ["--console-socket", terminal.path]
    elif order.console:
        ends, streams = open_pipes(order.console)
        given = [*ends[:-2], os.dup(1), os.dup(2)]
        for target, stream in enumerate(streams):
            os.dup2(stream, target)
    try:
        ask_runtime(order, directory, *words, order.container)
    except StepError as error:
        with contextlib.suppress(OSError):  # a runtime complains there, too
            os.ftruncate(2, 0)
        raise explain_command(order.argv[0], error) from None
    with open(f"{directory}/{PID}", encoding="ascii") as file:
        pid = int(file.read())
    credentials = (socket.SOL_SOCKET, socket.SCM_CREDENTIALS, CREDENTIALS.pack(pid, 0, 0))
    control.sendmsg([READY + b"%d" % first], [credentials])
    if terminal:
        leader = terminal.receive()
        given = [leader, leader, 1]
    if given:
        send_console(order.console, control, given, groups)
