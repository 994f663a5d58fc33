"""Commands that join a container by the runtime that has made it, for whoever looks on."""

import json
import os
import socket

from agent.containerizer.exec_helper import TERMINAL, Entry
from agent.containerizer.oci.cgroups import enter_port_group, hide_groups
from agent.containerizer.oci.rootfs import restore_place
from agent.containerizer.oci.runtime import (
    CONFIGURATION,
    ask_runtime,
    check_command,
    explain_command,
)
from agent.containerizer.oci.spec import describe_command
from agent.containerizer.oci.terminal import TerminalSocket
from agent.containerizer.runtime_dir import Order, StepError


def enter_container(
    control: socket.socket, order: Order, directory: str, entry: Entry, streams: tuple[int, ...]
) -> int:
    """Begin a command like the container's own; return its pid, a child of ours.

    Its terminal is sent to `control`, if it has one. Raises: StepError, OSError.
    """
    check_command(entry.argv)
    enter_port_group(order)
    hide_groups(order)
    with open(f"{directory}/{CONFIGURATION}", encoding="utf-8") as file:
        configuration = json.load(file)
    process = configuration["process"]
    restore_place(configuration["root"]["path"])
    process |= describe_command(entry.argv, order.environment | entry.environment)
    process["terminal"] = entry.has_terminal
    process["consoleSize"] = {"height": entry.rows, "width": entry.columns}
    for target, stream in enumerate(streams):
        os.dup2(stream, target)
    terminal = TerminalSocket(directory) if entry.has_terminal else None
    pid = _begin(order, directory, process, ["--console-socket", terminal.path] if terminal else [])
    if terminal:
        rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, TERMINAL.pack(terminal.receive()))
        control.sendmsg([b'{"terminal": true}'], [rights])
    return pid


def _begin(order: Order, directory: str, process: dict[str, object], options: list[str]) -> int:
    paths = [f"{directory}/{kind}-{os.getpid()}" for kind in ("process", "pid")]
    with open(paths[0], "w", encoding="utf-8") as file:
        json.dump(process, file)
    words = ["exec", "--detach", "--process", paths[0], "--pid-file", paths[1], *options]
    try:
        ask_runtime(order, directory, *words, order.container)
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
