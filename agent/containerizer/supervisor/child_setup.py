"""The supervisor's child, from its fork until it executes the task's command.

The child is forked before a launch is requested. The launcher then sends it three messages: the
runtime directory (with a network namespace, if any), CGROUPS and GO. The child reports its progress
to the supervisor as `control.py` describes. It exits if either socket closes early.
"""

import os
import select
import socket
import sys
from typing import NamedTuple, NoReturn

from agent.containerizer.cgroup_setup import (
    CgroupPaths,
    decode_cgroup_paths,
    encode_cgroup_paths,
    enter_cgroup,
    open_cgroups,
)
from agent.containerizer.linux.bind_mounts import link_binds, make_mount_points
from agent.containerizer.linux.cgroup_view import open_cgroup_mounts
from agent.containerizer.linux.mounts import can_idmap
from agent.containerizer.linux.namespaces import (
    CLONE_NEWCGROUP,
    CLONE_NEWNET,
    CLONE_PARENT,
    close_all_but,
    fork_into_cgroup,
    join_namespaces,
    set_die_with_parent,
    set_hostname,
    unshare_namespaces,
)
from agent.containerizer.linux.passwd import Account, find_account, find_image_account
from agent.containerizer.linux.prebuilt_rootfs import (
    PrebuiltRoot,
    poll_events,
    prebuild_until_request,
)
from agent.containerizer.linux.privileges import needs_root
from agent.containerizer.linux.processes import read_start_ticks
from agent.containerizer.linux.rootfs import (
    RootMounts,
    enter_new_root,
    open_root_mounts,
    populate_root,
)
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.linux.userns import create_userns, find_first_id, find_owner
from agent.containerizer.runtime_dir import (
    LaunchSpec,
    PidRecord,
    StepError,
    encode_pid,
    read_spec,
    write_pid,
)
from agent.containerizer.secret_storage import add_variables
from agent.containerizer.supervisor.child_exec import (
    EXEC,
    confine,
    open_output,
    reset_process_state,
    run_command,
    write_oom_score,
)
from agent.containerizer.supervisor.console import OUTPUT, open_console
from agent.containerizer.supervisor.control import (
    CGROUPS,
    GO,
    MESSAGE_BYTES_MAX,
    USES_RUNTIME,
    encode_start_reply,
    exit_with_failure,
)

REVOCABLE_OOM_SCORE = "1000"  # The OOM killer chooses revocable tasks first.


class ChildContext(NamedTuple):
    """The values that a supervisor passes to its child."""

    control: socket.socket  # to the supervisor
    launcher: socket.socket
    lifeline: int  # to init; -1 without a pid namespace
    record: PidRecord  # The child adds its own pid.
    template: TemplateNamespaces
    oom_score: str


class AbandonedError(Exception):
    """The launcher or the supervisor gave up the launch."""


def run_child(context: ChildContext) -> NoReturn:
    """Set up the container and execute its command, or report the failed step and exit."""
    setup = _ChildSetup(context)
    try:
        setup.run()
    except AbandonedError:
        os._exit(127)
    except BaseException as error:
        exit_with_failure(context.control, setup.step, error)


class _ChildSetup:
    """The steps of a launch. `step` names the current one for error reports."""

    def __init__(self, context: ChildContext) -> None:
        self.step = "spec"
        self._context = context

    def run(self) -> NoReturn:
        prebuilt = self._prepare()
        directory, network = self._receive_directory()
        spec = add_variables(read_spec(directory))
        spec = spec._replace(console=spec.console or OUTPUT)
        prebuilt = prebuilt and prebuilt.take_if_suitable(spec)
        self.step = "hostname"
        if spec.has_namespaces and spec.hostname:
            set_hostname(spec.hostname)
        if spec.is_revocable:
            write_oom_score(REVOCABLE_OOM_SCORE)
        if self._context.template.users >= 0:
            self._choose_userns(spec)
        if spec.runtime:
            self._call_runtime(spec, directory, network)
        account, mounts = self._open_host_resources(spec, is_prebuilt=prebuilt is not None)
        cgroups = decode_cgroup_paths(self._receive().removeprefix(CGROUPS).decode())
        deferred_cgroups = self._enter_cgroups(cgroups)
        cgroup_mounts = open_cgroup_mounts(spec, cgroups) if mounts else []
        self._receive()  # GO: the limits are in force.
        self._record_start(directory)
        self.step = "network"
        if network >= 0:
            join_namespaces(network, CLONE_NEWNET)
            os.close(network)
        sys.meta_path.clear()  # An import would now run the container's files as root.
        if mounts:
            self.step = "root"
            if prebuilt:
                prebuilt.enter()
            else:
                enter_new_root(spec, mounts, self._context.template)
            work_dir = os.path.dirname(os.path.dirname(directory))
            populate_root(spec, mounts, cgroup_mounts, work_dir)
        userns = mounts.users if mounts else -1
        account = self._prepare_sandbox(spec, account, userns)
        for join_file in deferred_cgroups:
            enter_cgroup(join_file)
        self._execute(spec, account, userns, cgroups)

    def _prepare(self) -> PrebuiltRoot | None:
        """Do the work that needs no spec. Return the root that was built while idle, if any."""
        context = self._context
        set_die_with_parent(is_bound=True)
        reset_process_state(context.oom_score)
        sockets = {context.control.fileno(), context.launcher.fileno(), context.lifeline} - {-1}
        close_all_but(sorted({0, 1, 2, *sockets, *context.template.descriptors()}))
        has_request = poll_events({context.launcher.fileno(): select.POLLIN}, 0)
        if has_request or not context.record.init:
            return None
        return prebuild_until_request(context.launcher, context.template)

    def _receive(self) -> bytes:
        """Return the launcher's next message. Raises: AbandonedError."""
        message = self._context.launcher.recv(MESSAGE_BYTES_MAX)
        if not message:
            raise AbandonedError
        return message

    def _receive_directory(self) -> tuple[str, int]:
        """Return the runtime directory, and a network namespace or -1. Raises: AbandonedError."""
        message, descriptors, _, _ = socket.recv_fds(self._context.launcher, MESSAGE_BYTES_MAX, 1)
        if not message:
            raise AbandonedError
        return message.decode(), descriptors[0] if descriptors else -1

    def _choose_userns(self, spec: LaunchSpec) -> None:
        """Replace the prepared user namespace if the task needs high ids or the shared range."""
        self.step = "root"
        template = self._context.template
        is_shared = not all(can_idmap(source, template.users) for source, _, _ in spec.paths)
        if not spec.high_ids and not is_shared:
            return
        self.step = "user"
        users = create_userns(int(os.readlink("/proc/self")), spec.high_ids, is_shared=is_shared)
        set_die_with_parent(is_bound=True)  # A change of the effective uid resets it.
        os.close(template.users)
        self._context = self._context._replace(template=template._replace(users=users))

    def _call_runtime(self, spec: LaunchSpec, directory: str, network: int) -> NoReturn:
        """Have an OCI runtime create and start the container."""
        # Imported late, to keep these modules out of the memory of every other supervisor.
        from agent.containerizer.oci.create import create_container

        for _ in (CGROUPS, GO):
            self._receive()
        self.step = "runtime"
        set_die_with_parent(is_bound=False)
        self._context.control.send(USES_RUNTIME)
        create_container(self._context.control, spec, directory, self._context.template, network)

    def _open_host_resources(
        self, spec: LaunchSpec, *, is_prebuilt: bool
    ) -> tuple[Account | None, RootMounts | None]:
        """Look up the task's host account and open the mounts that its container gets.

        The account is None for the agent's own user and for a user of an image. The mounts are None
        without namespaces.
        """
        self.step = "user"
        account = None if spec.layers else find_account(spec.user)
        self.step = "volumes"
        if spec.has_namespaces:
            make_mount_points(spec.sandbox, spec.binds, account)
            # Only root needs a user namespace. Other host accounts are unprivileged anyway.
            has_userns = account is None and not needs_root(spec)
            self.step = "root"
            userns = self._context.template.users if has_userns else -1
            return account, open_root_mounts(spec, userns, has_top=not is_prebuilt)
        if spec.layers:
            raise StepError("root", "an image or root file system requires namespaces")
        link_binds(spec.sandbox, spec.binds, account)
        return account, None

    def _enter_cgroups(self, cgroups: CgroupPaths) -> list[int]:
        """Enter all cgroups but the last, and return the open join file of that one, if any.

        The last one is the v1 cpu cgroup. A small CPU share would slow down the remaining steps.
        """
        self.step = "cgroup"
        if cgroups.clone_target:
            # Moving into a v2 cgroup waits for an RCU grace period. Forking into it is faster.
            if fork_into_cgroup(cgroups.clone_target, CLONE_PARENT):
                os._exit(0)
            set_die_with_parent(is_bound=True)
        join_files = open_cgroups(cgroups)
        for join_file in join_files[:-1]:
            enter_cgroup(join_file)
        return join_files[-1:]

    def _record_start(self, directory: str) -> None:
        """Write pid.json. From then on the container survives its supervisor."""
        self.step = "record"
        context = self._context
        pid = int(os.readlink("/proc/self"))  # /proc is still the host's.
        record = encode_pid(context.record._replace(pid=pid, start_ticks=read_start_ticks(pid)))
        context.control.send(encode_start_reply(directory, record))
        write_pid(directory, record)
        set_die_with_parent(is_bound=False)
        # If the supervisor has just died, the agent may have found no record and launched again.
        if poll_events({context.control.fileno(): 0}, 0):
            raise AbandonedError
        if context.lifeline >= 0:
            os.write(context.lifeline, GO)

    def _prepare_sandbox(
        self, spec: LaunchSpec, account: Account | None, userns: int
    ) -> Account | None:
        """Give the sandbox to the account that runs the command, and return that account."""
        if spec.layers:
            self.step = "user"
            account = find_image_account(spec.user)
        self.step = "sandbox"
        if account is not None:
            uid, gid = find_owner(account, find_first_id(userns), spec.high_ids)
            os.chown(spec.sandbox, uid, gid, follow_symlinks=False)
        if userns < 0:
            open_output(spec.sandbox, account)
        return account

    def _execute(
        self, spec: LaunchSpec, account: Account | None, userns: int, cgroups: CgroupPaths
    ) -> NoReturn:
        """Drop privileges, connect the standard streams and execute the command."""
        if spec.has_namespaces:
            unshare_namespaces(CLONE_NEWCGROUP)  # Its root is the cgroup that we are now in.
        os.setsid()  # Not earlier: with autogroup scheduling the kernel shares CPU by session.
        self.step = "privileges"
        confine(spec, account, userns)
        self.step = "sandbox"
        if userns >= 0:  # The host's root cannot create files on the idmapped mount.
            open_output(spec.sandbox, None)
        self.step = "console"
        if spec.console != OUTPUT:
            spec.environment.setdefault("TERM", "xterm")
        open_console(spec.console, self._context.control, encode_cgroup_paths(cgroups))
        self.step = EXEC
        run_command(spec.argv, spec.environment)
