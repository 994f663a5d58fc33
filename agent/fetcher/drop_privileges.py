"""Confinement: the rights that a process gives up before it reads what strangers wrote."""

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
# Of Landlock: the same on every architecture.
SYS_CREATE_RULESET, SYS_ADD_RULE, SYS_RESTRICT_SELF = 444, 445, 446
GETS_VERSION, PATH_BENEATH = 1, 1
RULESET, RULE = struct.Struct("3Q"), struct.Struct("=Qi")
WRITES = 0x1FF2  # LANDLOCK_ACCESS_FS_…: to write, remove and make files of any kind
REFERS, TRUNCATES = 1 << 13, 1 << 14  # since the second and third version
ON_FILES = 1 << 1 | TRUNCATES  # that mean something for what is no directory
SCOPES, SCOPES_SINCE = 0b11, 6  # no signals, and no abstract sockets, of processes outside


Limits: TypeAlias = Sequence[tuple[int, int]]  # kinds of resources, and how much there may be


def confine(limits: Limits) -> None:
    """Leave this process no rights but to read what everybody may.

    Nobody else on the machine has its user, whom it could see into or end. Raises: OSError.
    """
    _limit(limits)
    _write_only(())
    if os.geteuid() == 0:
        _become_nobody(())
    install_filter(())


def confine_to(
    directory: str, owner: Sequence[int], capabilities: Sequence[int], limits: Limits
) -> None:
    """Leave this process nothing but a directory, to which it goes, and these capabilities.

    What it makes there belongs to `owner`. An agent that is not root has no such rights to take:
    its process may still read elsewhere. Raises: OSError.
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
    """End this process when nobody holds its input any more: its agent has ended."""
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
        if error.errno != errno.EINVAL:  # an agent within a container has few users
            raise
        switch_user(Account(NOBODY, NOBODY), -1, capabilities)


def _write_only(paths: Sequence[str]) -> None:
    """Let this thread, and those that it starts, write nowhere else, if the kernel can do that."""
    version = int(libc.syscall(SYS_CREATE_RULESET, None, ctypes.c_size_t(0), GETS_VERSION))
    if version < (2 if paths else 1):  # the first lets nobody link files between directories
        return
    handled = WRITES | (REFERS if version >= 2 else 0) | (TRUNCATES if version >= 3 else 0)
    rules = RULESET.pack(handled, 0, SCOPES if version >= SCOPES_SINCE else 0)
    size = ctypes.c_size_t(RULESET.size if version >= SCOPES_SINCE else 8)
    ruleset = check(int(libc.syscall(SYS_CREATE_RULESET, rules, size, 0)), "landlock")
    try:
        for path in (os.devnull, *paths):
            place = os.open(path, os.O_PATH | os.O_CLOEXEC)
            try:
                allowed = handled if os.path.isdir(path) else handled & ON_FILES
                rule = RULE.pack(allowed, place)
                check(int(libc.syscall(SYS_ADD_RULE, ruleset, PATH_BENEATH, rule, 0)), "landlock")
            finally:
                os.close(place)
        check(int(libc.syscall(SYS_RESTRICT_SELF, ruleset, 0)), "landlock")
    finally:
        os.close(ruleset)
