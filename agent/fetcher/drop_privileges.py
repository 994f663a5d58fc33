"""Drops the privileges of a worker process before it parses untrusted data."""

import ctypes
import errno
import os
import resource
import struct
import sys
from collections.abc import Sequence
from typing import TypeAlias

from agent.containerizer.linux.namespaces import PR_SET_NO_NEW_PRIVS, check, libc
from agent.containerizer.linux.passwd import Account
from agent.containerizer.linux.privileges import set_capabilities, switch_user
from agent.containerizer.linux.seccomp import install_filter
from agent.containerizer.linux.userns import USERNS_OWNER_ID_BASE

NOBODY = 65534
SETGID, SETUID = 6, 7
# Landlock system calls, which have the same numbers on every architecture.
SYS_CREATE_RULESET, SYS_ADD_RULE, SYS_RESTRICT_SELF = 444, 445, 446
GETS_VERSION, PATH_BENEATH = 1, 1
RULESET, RULE = struct.Struct("3Q"), struct.Struct("=Qi")
WRITES = 0x1FF2  # LANDLOCK_ACCESS_FS_*: write, remove and create files of any type
REFERS, TRUNCATES = 1 << 13, 1 << 14  # Since Landlock ABI 2 and 3.
ON_FILES = 1 << 1 | TRUNCATES  # The rights that apply to non-directories.
SCOPES, SCOPES_SINCE = 0b11, 6  # Block signals and abstract sockets to outside processes.


Limits: TypeAlias = Sequence[tuple[int, int]]  # Pairs of an RLIMIT_* constant and its value.


def confine(limits: Limits) -> None:
    """Restrict this process to reading world-readable files.

    If it is root, it switches to a UID of its own, so it cannot inspect or signal other processes.

    Raises: OSError.
    """
    _limit(limits)
    _write_only(())
    if os.geteuid() == 0:
        _become_nobody(())
    install_filter(())


def confine_to(
    directory: str, owner: Sequence[int], capabilities: Sequence[int], limits: Limits
) -> None:
    """Confine this process to `directory`, which becomes its root, and to `capabilities`.

    New files belong to `owner`. A non-root process cannot chroot, so it can still read other files.

    Raises: OSError.
    """
    os.chdir(directory)
    _limit(limits)
    _write_only((directory,))
    if os.geteuid() == 0:
        os.chroot(".")
        _become_nobody((*capabilities, SETGID, SETUID))
        libc.setfsgid(owner[1])
        libc.setfsuid(owner[0])
        set_capabilities(capabilities)
    install_filter(())


def end_with_input() -> None:
    """Block until stdin reaches EOF, which means that the agent has exited, and then exit."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


def _limit(limits: Limits) -> None:
    for kind, amount in ((resource.RLIMIT_CORE, 0), *limits):
        _, hard = resource.getrlimit(kind)
        lower = amount if hard == resource.RLIM_INFINITY else min(amount, hard)
        resource.setrlimit(kind, (lower, lower))
    check(int(libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)), "no_new_privs")


def _become_nobody(capabilities: Sequence[int]) -> None:
    number = USERNS_OWNER_ID_BASE + os.getpid()
    try:
        switch_user(Account(number, number), -1, capabilities)
    except OSError as error:
        if error.errno != errno.EINVAL:  # An agent in a user namespace may have few UIDs.
            raise
        switch_user(Account(NOBODY, NOBODY), -1, capabilities)


def _write_only(paths: Sequence[str]) -> None:
    """Limit the writes of this thread and its future threads to `paths`, if Landlock exists."""
    version = int(libc.syscall(SYS_CREATE_RULESET, None, ctypes.c_size_t(0), GETS_VERSION))
    if version < (2 if paths else 1):  # ABI 1 forbids all links between directories.
        return
    handled = WRITES | (REFERS if version >= 2 else 0) | (TRUNCATES if version >= 3 else 0)
    rules = RULESET.pack(handled, 0, SCOPES if version >= SCOPES_SINCE else 0)
    size = ctypes.c_size_t(RULESET.size if version >= SCOPES_SINCE else 8)
    ruleset = check(int(libc.syscall(SYS_CREATE_RULESET, rules, size, 0)), "landlock")
    try:
        for path in (os.devnull, *paths):
            handle = os.open(path, os.O_PATH | os.O_CLOEXEC)
            try:
                allowed = handled if os.path.isdir(path) else handled & ON_FILES
                rule = RULE.pack(allowed, handle)
                check(int(libc.syscall(SYS_ADD_RULE, ruleset, PATH_BENEATH, rule, 0)), "landlock")
            finally:
                os.close(handle)
        check(int(libc.syscall(SYS_RESTRICT_SELF, ruleset, 0)), "landlock")
    finally:
        os.close(ruleset)
