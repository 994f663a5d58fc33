"""The creation of a container by a runtime, in the place of a task that isolates itself.

The supervisor sees no difference: it hears of a first process, which is its child as soon as the
runtime has ended, and says when the command may begin.
"""

import contextlib
import json
import os
import socket
from typing import NoReturn

from agent.containerizer.cgroup_setup import (
    encode_cgroup_paths,
    find_cgroup_paths,
    read_device_numbers,
)
from agent.containerizer.linux.namespaces import CLONE_NEWNET, join_namespaces
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.linux.userns import find_first_id, find_owner
from agent.containerizer.oci.cgroups import cgroups_path, enter_port_group, hide_unused_cgroups
from agent.containerizer.oci.init import start_oci_init
from agent.containerizer.oci.rootfs import stage_container
from agent.containerizer.oci.runtime import (
    CONFIGURATION,
    check_command,
    explain_command,
    run_runtime,
)
from agent.containerizer.oci.spec import StagedContainer, configure
from agent.containerizer.oci.terminal import TerminalSocket
from agent.containerizer.runtime_dir import LaunchSpec, StepError
from agent.containerizer.supervisor.child_exec import open_output
from agent.containerizer.supervisor.console import TERMINAL, open_pipes, send_streams
from agent.containerizer.supervisor.control import CREATED, CREDENTIALS, GO

PID = "runtime.pid"


def create_container(
    control: socket.socket,
    spec: LaunchSpec,
    directory: str,
    template: TemplateNamespaces,
    network: int,
) -> NoReturn:
    """Have a container made, tell `control` of it, and have it started once that says so.

    `network`: a namespace for it, or -1. Raises: StepError, OSError.
    """
    check_command(spec.argv)
    groups = encode_cgroup_paths(find_cgroup_paths(spec))
    enter_port_group(spec)
    hide_unused_cgroups(spec)
    if network >= 0:  # the runtime leaves it as it is: runc could not have a command join it later
        join_namespaces(network, CLONE_NEWNET)
        os.close(network)
    staged = stage_container(spec, template, os.path.dirname(directory))
    init, lifeline = start_oci_init(template, has_users=staged.users >= 0)
    spaces = {"pid": f"/proc/{init}/ns/pid"}
    if staged.users >= 0:
        spaces["user"] = f"/proc/{init}/ns/user"
    devices = tuple((path, *read_device_numbers(path)) for path in spec.devices)
    _write_configuration(spec, directory, staged._replace(namespaces=spaces, devices=devices))
    _open_output(spec, staged)
    _create(control, spec, directory, init, groups)
    if not control.recv(64):  # nobody wants it any more, and it ends with its pid 1
        os._exit(0)
    run_runtime(spec, directory, "start", spec.container)
    os.write(lifeline, GO)
    os._exit(0)


def _write_configuration(spec: LaunchSpec, directory: str, staged: StagedContainer) -> None:
    with open("/proc/self/oom_score_adj", encoding="ascii") as file:
        oom = int(file.read())
    with open(f"{directory}/{CONFIGURATION}", "w", encoding="utf-8") as file:
        json.dump(configure(spec, staged, cgroups_path(spec), oom), file)


def _open_output(spec: LaunchSpec, staged: StagedContainer) -> None:
    """Open the files of the outputs as the container's user, who may open them again inside."""
    sandbox = next(each.source for each in staged.shown if each.path == spec.sandbox)
    uid, gid = find_owner(staged.account, find_first_id(staged.users))
    os.chown(sandbox, uid, gid)
    os.chdir(sandbox)
    os.setegid(gid)
    os.seteuid(uid)
    open_output(".", None)
    os.seteuid(0)
    os.setegid(0)
    os.chdir("/")


def _create(
    control: socket.socket, spec: LaunchSpec, directory: str, init: int, groups: str
) -> None:
    """Have it made with our streams or a console, and tell `control` of its command and pid 1."""
    arguments = ["create", "--bundle", directory, "--pid-file", f"{directory}/{PID}"]
    terminal, given = None, []
    if spec.console == TERMINAL:
        terminal = TerminalSocket(directory)
        arguments += ["--console-socket", terminal.path]
    else:
        ends, streams = open_pipes(spec.console)
        given = [*ends[:-2], os.dup(1), os.dup(2)]
        for target, stream in enumerate(streams):
            os.dup2(stream, target)
    try:
        run_runtime(spec, directory, *arguments, spec.container)
    except StepError as error:
        with contextlib.suppress(OSError):  # a runtime complains there, too
            os.ftruncate(2, 0)
        raise explain_command(spec.argv[0], error) from None
    with open(f"{directory}/{PID}", encoding="ascii") as file:
        pid = int(file.read())
    credentials = (socket.SOL_SOCKET, socket.SCM_CREDENTIALS, CREDENTIALS.pack(pid, 0, 0))
    control.sendmsg([CREATED + b"%d" % init], [credentials])
    if terminal:
        leader = terminal.receive()
        given = [leader, leader, 1]
    send_streams(spec.console, control, given, groups)
