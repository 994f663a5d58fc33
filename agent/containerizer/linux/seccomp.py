"""Build and install the seccomp filters of tasks, as classic BPF programs.

The default filter denies administrative system calls, calls with a history of container escapes
(keyrings, eBPF, io_uring) and all calls newer than NEWEST. A capability that a task was granted
allows its calls again. On x86_64 the same rules apply to 32-bit programs.
"""

import ctypes
import errno
import os
import struct
from collections.abc import Callable, Collection, Mapping, Sequence

from agent.containerizer.linux.namespaces import check, libc

Numbers = tuple[int, int, int]  # A system call's number in each ABI, or -1 if the ABI lacks it.

PR_SET_SECCOMP, SECCOMP_MODE_FILTER = 22, 2
ALLOW, KILL, ERRNO = 0x7FFF0000, 0x80000000, 0x00050000
LOAD, AND, JUMP_EQUAL, JUMP_AT_LEAST, RETURN = 0x20, 0x54, 0x15, 0x35, 0x06  # BPF_LD | BPF_W | …
NUMBER, ARCHITECTURE, FIRST, SECOND = 0, 4, 16, 24  # offsets in struct seccomp_data
# The column of each ABI in the tables below, and its AUDIT_ARCH_… value.
ARCHITECTURES = {"x86_64": (0, 0xC000003E), "aarch64": (1, 0xC00000B7), "i386": (2, 0x40000003)}
ABIS = {"x86_64": ("x86_64", "i386"), "aarch64": ("aarch64",)}  # by machine; others are killed
NEWEST = 462  # mseal. Later system calls fail with ENOSYS.
NAMESPACE_FLAGS = 0x7E020000  # All CLONE_NEW* flags that clone(2) accepts.
CLONE, CLONE3, SOCKET, IOCTL = (56, 220, 120), (435, 435, 435), (41, 198, 359), (16, 29, 54)
# socketcall(2) has the arguments of its calls in memory, so the family of a socket is unreadable.
SOCKETCALL, SYS_SOCKET = (-1, -1, 102), 1
FAMILIES = (38, 40)  # AF_ALG (kernel crypto) and AF_VSOCK (reaches the hypervisor) are denied.
# TIOCSTI and TIOCLINUX, which could type on the terminal of an attached user.
TERMINAL_INJECTION_IOCTLS = (0x5412, 0x541C)
# Capability numbers.
DAC_READ_SEARCH, SYS_MODULE, SYS_RAWIO, SYS_PTRACE, SYS_PACCT, SYS_ADMIN = 2, 16, 17, 19, 20, 21
SYS_BOOT, SYS_TIME, SYS_TTY_CONFIG, SYSLOG, NO_CAPABILITY = 22, 25, 26, 34, -1
# The denied calls, by the capability that allows them.
DENIED: dict[int, dict[str, Numbers]] = {
    SYS_ADMIN: {
        "mount": (165, 40, 21),
        "umount": (-1, -1, 22),
        "umount2": (166, 39, 52),
        "pivot_root": (155, 41, 217),
        "open_tree": (428, 428, 428),
        "move_mount": (429, 429, 429),
        "fsopen": (430, 430, 430),
        "fsconfig": (431, 431, 431),
        "fsmount": (432, 432, 432),
        "fspick": (433, 433, 433),
        "mount_setattr": (442, 442, 442),
        "unshare": (272, 97, 310),
        "setns": (308, 268, 346),
        "swapon": (167, 224, 87),
        "swapoff": (168, 225, 115),
        "quotactl": (179, 60, 131),
        "quotactl_fd": (443, 443, 443),
        "fanotify_init": (300, 262, 338),
        "perf_event_open": (298, 241, 336),
        "bpf": (321, 280, 357),
        "lookup_dcookie": (212, 18, 253),
    },
    SYS_MODULE: {
        "create_module": (174, -1, 127),
        "init_module": (175, 105, 128),
        "delete_module": (176, 106, 129),
        "finit_module": (313, 273, 350),
    },
    SYS_BOOT: {
        "reboot": (169, 142, 88),
        "kexec_load": (246, 104, 283),
        "kexec_file_load": (320, 294, -1),
    },
    SYS_TIME: {
        "stime": (-1, -1, 25),
        "clock_settime64": (-1, -1, 404),
        "settimeofday": (164, 170, 79),
        "clock_settime": (227, 112, 264),
    },
    SYS_RAWIO: {"iopl": (172, -1, 110), "ioperm": (173, -1, 101)},
    SYS_PACCT: {"acct": (163, 89, 51)},
    SYSLOG: {"syslog": (103, 116, 103)},
    DAC_READ_SEARCH: {"name_to_handle_at": (303, 264, 341), "open_by_handle_at": (304, 265, 342)},
    SYS_PTRACE: {
        "kcmp": (312, 272, 349),
        "userfaultfd": (323, 282, 374),
        "pidfd_getfd": (438, 438, 438),
    },
    SYS_TTY_CONFIG: {"vhangup": (153, 58, 111)},
    NO_CAPABILITY: {
        "add_key": (248, 217, 286),
        "request_key": (249, 218, 287),
        "keyctl": (250, 219, 288),
        "io_uring_setup": (425, 425, 425),
        "io_uring_enter": (426, 426, 426),
        "io_uring_register": (427, 427, 427),
        "uselib": (134, -1, 86),
        "ustat": (136, -1, 62),
        "sysfs": (139, -1, 135),
        "_sysctl": (156, -1, 149),
        "get_kernel_syms": (177, -1, 130),
        "query_module": (178, -1, 167),
        "vm86": (-1, -1, 166),
        "vm86old": (-1, -1, 113),
        "bdflush": (-1, -1, 134),
        "nfsservctl": (180, 42, 169),
    },
}

# The calls that set a file mode, with the index of the mode argument. In the calls of OPENING, the
# flags precede the mode.
MODES: dict[str, tuple[Numbers, int]] = {
    "chmod": ((90, -1, 15), 1),
    "fchmod": ((91, 52, 94), 1),
    "fchmodat": ((268, 53, 306), 2),
    "fchmodat2": ((452, 452, 452), 2),
    "mkdir": ((83, -1, 39), 1),
    "mkdirat": ((258, 34, 296), 2),
    "mknod": ((133, -1, 14), 1),
    "mknodat": ((259, 33, 297), 2),
    "creat": ((85, -1, 8), 1),
}
OPENING: dict[str, tuple[Numbers, int]] = {"open": ((2, -1, 5), 2), "openat": ((257, 56, 295), 3)}
OPENAT2 = (437, 437, 437)
SET_ID = 0o6000  # S_ISUID | S_ISGID
MAKES_FILES = 0x400040  # __O_TMPFILE | O_CREAT. Without them the kernel ignores the mode.

Instruction = tuple[int, int, int, int]  # code, jump if true, jump if false, value
Block = tuple[Instruction, ...]
ALLOWED: Block = ((RETURN, 0, 0, ALLOW),)


def make_filter(machine: str, capabilities: Collection[int] = ()) -> bytes:
    """Return the default filter, or nothing if the architecture is not supported."""
    return _assemble(machine, lambda column: _list_default_actions(column, capabilities))


def _list_default_actions(column: int, capabilities: Collection[int]) -> dict[int, Block]:
    actions = {
        SOCKET[column]: _refuse_argument(FIRST, FAMILIES),
        SOCKETCALL[column]: _refuse_argument(FIRST, (SYS_SOCKET, SYS_SOCKET)),
        IOCTL[column]: _refuse_argument(SECOND, TERMINAL_INJECTION_IOCTLS),
    }
    if SYS_ADMIN not in capabilities:
        # BPF cannot read its flags; libc uses clone.
        actions[CLONE3[column]] = _refuse(errno.ENOSYS)
        actions[CLONE[column]] = (
            (LOAD, 0, 0, FIRST),
            (AND, 0, 0, NAMESPACE_FLAGS),
            (JUMP_EQUAL, 1, 0, 0),
            *_refuse(errno.EPERM),
            *ALLOWED,
        )
    for capability, calls in DENIED.items():
        if capability not in capabilities:
            actions |= {numbers[column]: _refuse(errno.EPERM) for numbers in calls.values()}
    return actions


def make_mode_filter(machine: str) -> bytes:
    """Return a filter that denies setuid and setgid file modes. Empty as for `make_filter`."""
    return _assemble(machine, _list_mode_actions)


def _list_mode_actions(column: int) -> dict[int, Block]:
    actions = {OPENAT2[column]: _refuse(errno.ENOSYS)}  # BPF cannot read its mode.
    for numbers, index in MODES.values():
        actions[numbers[column]] = _refuse_set_id(index)
    for numbers, index in OPENING.values():
        refusal = _refuse_set_id(index)
        actions[numbers[column]] = (
            (LOAD, 0, 0, FIRST + 8 * (index - 1)),
            (AND, 0, 0, MAKES_FILES),
            (JUMP_EQUAL, len(refusal) - 1, 0, 0),
            *refusal,
        )
    return actions


def _refuse_set_id(index: int) -> Block:
    """Deny a call if its mode argument, at `index`, has the setuid or setgid bit."""
    return (
        (LOAD, 0, 0, FIRST + 8 * index),
        (AND, 0, 0, SET_ID),
        (JUMP_EQUAL, 1, 0, 0),
        *_refuse(errno.EPERM),
        *ALLOWED,
    )


def _assemble(machine: str, list_actions: Callable[[int], Mapping[int, Block]]) -> bytes:
    """Return a program with the actions for each of the machine's ABIs, given by its column."""
    if machine not in ABIS:
        return b""
    program: list[Instruction] = [(LOAD, 0, 0, ARCHITECTURE)]
    for abi in ABIS[machine]:
        column, architecture = ARCHITECTURES[abi]
        rules = ((LOAD, 0, 0, NUMBER), *_search(_find_ranges(list_actions(column))))
        program += ((JUMP_EQUAL, 0, len(rules), architecture), *rules)
    program.append((RETURN, 0, 0, KILL))
    return b"".join(struct.pack("HBBI", *instruction) for instruction in program)


def _find_ranges(actions: Mapping[int, Block]) -> list[tuple[int, Block]]:
    """Return the first system call number and the action of each range with the same action."""
    ranges: list[tuple[int, Block]] = []
    for number in range(NEWEST + 2):
        action = actions.get(number, ALLOWED) if number <= NEWEST else _refuse(errno.ENOSYS)
        if not ranges or ranges[-1][1] != action:
            ranges.append((number, action))
    return ranges


def _search(ranges: Sequence[tuple[int, Block]]) -> Block:
    """Return a binary search over the ranges.

    The kernel evaluates a new filter for every system call number, so a short path speeds up each
    launch.
    """
    if len(ranges) == 1:
        return ranges[0][1]
    middle = len(ranges) // 2
    below = _search(ranges[:middle])
    return ((JUMP_AT_LEAST, len(below), 0, ranges[middle][0]), *below, *_search(ranges[middle:]))


def _refuse(reason: int) -> Block:
    return ((RETURN, 0, 0, ERRNO | reason),)


def _refuse_argument(offset: int, values: tuple[int, int]) -> Block:
    """Deny a call if the argument at `offset` has one of two values."""
    return (
        (LOAD, 0, 0, offset),
        (JUMP_EQUAL, 1, 0, values[0]),
        (JUMP_EQUAL, 0, 1, values[1]),
        *_refuse(errno.EPERM),
        *ALLOWED,
    )


def _pack_fprog(program: bytes) -> bytes:
    """Return a struct sock_fprog. It points into `program`, which must stay alive."""
    address = ctypes.cast(ctypes.c_char_p(program), ctypes.c_void_p).value
    return struct.pack("HxxxxxxP", len(program) // 8, address) if program else b""


DEFAULT_FILTER = make_filter(os.uname().machine)  # Built once, before the launcher forks.
DEFAULT_FPROG = _pack_fprog(DEFAULT_FILTER)


def install_filter(capabilities: Collection[int]) -> None:
    """Install the default filter. Requires no_new_privs. Raises: OSError."""
    if capabilities:
        program = make_filter(os.uname().machine, capabilities)
        _set(_pack_fprog(program))
    else:
        _set(DEFAULT_FPROG)


def forbid_setuid_modes() -> None:
    """Install the filter against setuid and setgid modes. Requires no_new_privs.

    The approach is that of systemd's RestrictSUIDSGID.
    """
    program = make_mode_filter(os.uname().machine)
    _set(_pack_fprog(program))


def _set(description: bytes) -> None:
    if description:
        check(int(libc.prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, description, 0, 0)), "seccomp")
