"""Run an exec command in a container through the OCI runtime that created it."""

import json
import os
import socket

from agent.containerizer.exec_request import TERMINAL, ExecRequest
from agent.containerizer.oci.cgroups import enter_port_group, hide_unused_cgroups
from agent.containerizer.oci.rootfs import recreate_root_path
from agent.containerizer.oci.runtime import (
    CONFIGURATION,
    bundle_of,
    check_command,
    explain_command,
    run_runtime,
)
from agent.containerizer.oci.spec import describe_command
from agent.containerizer.oci.terminal import TerminalSocket
from agent.containerizer.runtime_dir import LaunchSpec, StepError


def enter_container(
    control: socket.socket,
    spec: LaunchSpec,
    directory: str,
    request: ExecRequest,
    streams: tuple[int, ...],
) -> int:
    """Start a command with the settings of the task. Return its pid; it is the caller's child.

    If the command has a terminal, the pty master is sent to `control`.

    Raises: StepError, OSError.
    """
    check_command(request.argv)
    enter_port_group(spec)
    hide_unused_cgroups(spec)
    with open(f"{bundle_of(spec, directory)}/{CONFIGURATION}", encoding="utf-8") as file:
        configuration = json.load(file)
    process = configuration["process"]
    recreate_root_path(configuration["root"]["path"])
    process |= describe_command(request.argv, spec.environment | request.environment)
    process["terminal"] = request.has_terminal
    process["consoleSize"] = {"height": request.rows, "width": request.columns}
    for target, stream in enumerate(streams):
        os.dup2(stream, target)
    terminal = TerminalSocket(directory) if request.has_terminal else None
    pid = _begin(spec, directory, process, ["--console-socket", terminal.path] if terminal else [])
    if terminal:
        rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, TERMINAL.pack(terminal.receive()))
        control.sendmsg([b'{"terminal": true}'], [rights])
    return pid


def _begin(spec: LaunchSpec, directory: str, process: dict[str, object], options: list[str]) -> int:
    paths = [f"{bundle_of(spec, directory)}/{kind}-{os.getpid()}" for kind in ("process", "pid")]
    with open(paths[0], "w", encoding="utf-8") as file:
        json.dump(process, file)
    command_line = ["exec", "--detach", "--process", paths[0], "--pid-file", paths[1], *options]
    try:
        run_runtime(spec, directory, *command_line, spec.container)
        with open(paths[1], encoding="ascii") as file:
            return int(file.read())
    except StepError as error:
        arguments = process["args"]
        assert isinstance(arguments, list)
        raise explain_command(arguments[0], error) from None
    finally:
        for path in paths:
            if os.path.exists(path):
                os.unlink(path)
