"""Create and start a container with an OCI runtime. This runs in the supervisor's child.

The container's process becomes a child of the supervisor when the runtime exits. The supervisor
records it and then allows the start.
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
from agent.containerizer.linux.cgroup_view import open_cgroup_mounts
from agent.containerizer.linux.namespaces import CLONE_NEWNET, join_namespaces
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.linux.userns import find_first_id, find_owner
from agent.containerizer.oci.cgroups import cgroups_path, enter_port_group, hide_unused_cgroups
from agent.containerizer.oci.init import start_oci_init
from agent.containerizer.oci.rootfs import stage_container
from agent.containerizer.oci.runtime import (
    CONFIGURATION,
    bundle_of,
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
    """Create the container, report it on `control`, wait for GO, start it and exit.

    `network` is a network namespace, or -1.

    Raises: StepError, OSError.
    """
    check_command(spec.argv)
    cgroups = find_cgroup_paths(spec)
    groups = encode_cgroup_paths(cgroups)
    cgroup_mounts = open_cgroup_mounts(spec, cgroups)  # The next steps change their paths.
    enter_port_group(spec)
    hide_unused_cgroups(spec)
    if network >= 0:  # The runtime inherits it. Given a path, `runc exec` could not join it.
        join_namespaces(network, CLONE_NEWNET)
        os.close(network)
    staged = stage_container(spec, template, os.path.dirname(directory), cgroup_mounts)
    init, lifeline = start_oci_init(template, has_users=staged.users >= 0)
    namespaces = {"pid": f"/proc/{init}/ns/pid"}
    if staged.users >= 0:
        namespaces["user"] = f"/proc/{init}/ns/user"
    devices = tuple((path, *read_device_numbers(path)) for path in spec.devices)
    _write_configuration(spec, directory, staged._replace(namespaces=namespaces, devices=devices))
    _open_output(spec, staged)
    _create(control, spec, directory, init, groups)
    if not control.recv(64):  # The supervisor gave up. Init exits, and the container with it.
        os._exit(0)
    run_runtime(spec, directory, "start", spec.container)
    os.write(lifeline, GO)
    os._exit(0)


def _write_configuration(spec: LaunchSpec, directory: str, staged: StagedContainer) -> None:
    with open("/proc/self/oom_score_adj", encoding="ascii") as file:
        oom = int(file.read())
    with open(f"{bundle_of(spec, directory)}/{CONFIGURATION}", "w", encoding="utf-8") as file:
        json.dump(configure(spec, staged, cgroups_path(spec), oom), file)


def _open_output(spec: LaunchSpec, staged: StagedContainer) -> None:
    """Open the log files as the container's user, so that the task can open them again."""
    sandbox = next(each.source for each in staged.mounts if each.path == spec.sandbox)
    uid, gid = find_owner(staged.account, find_first_id(staged.users), spec.high_ids)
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
    """Run `create`, and send the pids and the streams of the container to the supervisor."""
    arguments = [
        "create",
        "--bundle",
        bundle_of(spec, directory),
        "--pid-file",
        f"{directory}/{PID}",
    ]
    terminal, descriptors = None, []
    if spec.console == TERMINAL:
        terminal = TerminalSocket(directory)
        arguments += ["--console-socket", terminal.path]
    else:
        ends, streams = open_pipes(spec.console)
        descriptors = [*ends[:-2], os.dup(1), os.dup(2)]
        for target, stream in enumerate(streams):
            os.dup2(stream, target)
    try:
        run_runtime(spec, directory, *arguments, spec.container)
    except StepError as error:
        with contextlib.suppress(OSError):  # The runtime also wrote its error to the task's stderr.
            os.ftruncate(2, 0)
        raise explain_command(spec.argv[0], error) from None
    with open(f"{directory}/{PID}", encoding="ascii") as file:
        pid = int(file.read())
    credentials = (socket.SOL_SOCKET, socket.SCM_CREDENTIALS, CREDENTIALS.pack(pid, 0, 0))
    control.sendmsg([CREATED + b"%d" % init], [credentials])
    if terminal:
        leader = terminal.receive()
        descriptors = [leader, leader, 1]
    send_streams(spec.console, control, descriptors, groups)
