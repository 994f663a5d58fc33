"""The filter of system calls, as the kernel would run it."""

import errno
import os
import re
import struct
from pathlib import Path

import pytest

from agent.containerizer.linux import seccomp
from agent.containerizer.linux.seccomp import (
    ALLOW,
    DENIED,
    ERRNO,
    KILL,
    NEWEST,
    SYS_ADMIN,
    make_filter,
    make_mode_filter,
)

EPERM, ENOSYS = ERRNO | errno.EPERM, ERRNO | errno.ENOSYS
STEPS_MAX = 16
NEW_PROCESSES = 0x20000000  # CLONE_NEWPID
each_abi = pytest.mark.parametrize(
    ("machine", "abi"), [("x86_64", "x86_64"), ("x86_64", "i386"), ("aarch64", "aarch64")]
)


def run(program: bytes, number: int, *arguments: int, architecture: int = 0) -> tuple[int, int]:
    """Return what the filter says of a call, and after how many instructions."""
    given = (*arguments, 0, 0, 0, 0, 0, 0)
    data = struct.pack("=IIQ6Q", number, architecture, 0, *given[:6])
    place = steps = value = 0
    while True:
        code, if_true, if_false, constant = struct.unpack_from("HBBI", program, place * 8)
        place, steps = place + 1, steps + 1
        if code == seccomp.RETURN:
            return constant, steps
        if code == seccomp.LOAD:
            (value,) = struct.unpack_from("=I", data, constant)
        elif code == seccomp.AND:
            value &= constant
        else:
            is_true = value == constant if code == seccomp.JUMP_EQUAL else value >= constant
            place += if_true if is_true else if_false


@each_abi
@pytest.mark.parametrize("capabilities", [(), (SYS_ADMIN,), tuple(DENIED)])
def test_each_call_is_answered_as_the_table_has_it(
    machine: str, abi: str, capabilities: tuple[int, ...]
) -> None:
    column, architecture = seccomp.ARCHITECTURES[abi]
    program = make_filter(machine, capabilities)
    denied = {
        numbers[column]
        for capability, calls in DENIED.items()
        for numbers in calls.values()
        if capability not in capabilities
    }
    for number in (*range(NEWEST + 100), 1 << 30):
        said, steps = run(program, number, architecture=architecture)
        expected = EPERM if number in denied else ALLOW
        if number > NEWEST or (number == seccomp.CLONE3[column] and SYS_ADMIN not in capabilities):
            expected = ENOSYS
        assert said == expected, number
        assert steps <= STEPS_MAX, number
    assert run(program, 0, architecture=1)[0] == KILL


@each_abi
def test_some_calls_are_refused_by_their_arguments(machine: str, abi: str) -> None:
    column, architecture = seccomp.ARCHITECTURES[abi]
    refused = {
        (seccomp.SOCKET[column], 38): EPERM,
        (seccomp.SOCKET[column], 40): EPERM,
        (seccomp.SOCKET[column], 2): ALLOW,
        (seccomp.IOCTL[column], 0, 0x5412): EPERM,
        (seccomp.IOCTL[column], 0, 0x541C): EPERM,
        (seccomp.IOCTL[column], 0, 0x5413): ALLOW,
        (seccomp.CLONE[column], NEW_PROCESSES | 17): EPERM,
        (seccomp.CLONE[column], 17): ALLOW,
    }
    if abi == "i386":
        refused[seccomp.SOCKETCALL[column], seccomp.SYS_SOCKET] = EPERM
        refused[seccomp.SOCKETCALL[column], seccomp.SYS_SOCKET + 1] = ALLOW
    program = make_filter(machine)
    for call, expected in refused.items():
        assert run(program, *call, architecture=architecture)[0] == expected, call


@each_abi
def test_no_call_makes_a_file_set_uid_or_set_gid(machine: str, abi: str) -> None:
    column, architecture = seccomp.ARCHITECTURES[abi]
    program = make_mode_filter(machine)
    calls = {numbers[column]: place for numbers, place in seccomp.MODES.values()}
    opening = {numbers[column]: place for numbers, place in seccomp.OPENING.values()}
    for mode, expected in ((0o4755, EPERM), (0o2755, EPERM), (0o1777, ALLOW), (0o100644, ALLOW)):
        for number, place in calls.items():
            if number >= 0:
                arguments = [0o7777] * place + [mode]
                assert run(program, number, *arguments, architecture=architecture)[0] == expected
        for number, place in opening.items():
            if number >= 0:
                for flags in (os.O_CREAT | os.O_WRONLY, os.O_TMPFILE):
                    arguments = [0] * (place - 1) + [flags, mode]
                    said = run(program, number, *arguments, architecture=architecture)[0]
                    assert said == expected
                arguments = [0] * (place - 1) + [os.O_DIRECTORY, mode]
                assert run(program, number, *arguments, architecture=architecture)[0] == ALLOW
    assert run(program, seccomp.OPENAT2[column], architecture=architecture)[0] == ENOSYS
    assert run(program, NEWEST + 1, architecture=architecture)[0] == ENOSYS
    assert run(program, 0, architecture=1)[0] == KILL


@pytest.mark.parametrize(("abi", "bits"), [("x86_64", 64), ("i386", 32)])
def test_numbers_match_the_kernel_headers(abi: str, bits: int) -> None:
    header = Path(f"/usr/include/x86_64-linux-gnu/asm/unistd_{bits}.h")
    if not header.exists():
        pytest.skip(f"needs {header}")
    known = {name: int(n) for name, n in re.findall(r"__NR_(\w+) (\d+)", header.read_text())}
    known.setdefault("fchmodat2", 452)  # Linux 6.6
    table = {name: numbers for calls in DENIED.values() for name, numbers in calls.items()}
    table |= {name: each[0] for name, each in (seccomp.MODES | seccomp.OPENING).items()}
    for name in ("clone", "clone3", "socket", "socketcall", "ioctl", "openat2"):
        table[name] = getattr(seccomp, name.upper())
    column = seccomp.ARCHITECTURES[abi][0]
    assert {name: numbers[column] for name, numbers in table.items()} == {
        name: known.get(name, -1) for name in table
    }
