"""Loads BPF programs and attaches them to cgroups with bpf(2).

A program is freed with its cgroup. Only cgroup v2 supports programs. A program also applies to
descendant cgroups that have none of their own.
"""

import ctypes
import os
import struct
from collections.abc import Sequence

SYS_BPF = {"x86_64": 321, "aarch64": 280}
PROG_LOAD, PROG_ATTACH = 5, 8
ALLOW_OVERRIDE = 1
LICENSE = b"Apache-2.0"
ATTRIBUTES_BYTES = 128
INSTRUCTION = struct.Struct("=BBhi")  # struct bpf_insn: opcode, registers, jump offset, immediate

_libc = ctypes.CDLL(None, use_errno=True)


def attach_program(directory: str, code: bytes, kind: int, hooks: Sequence[int]) -> None:
    """Attach a program to each of the cgroup's `hooks`, replacing the previous program.

    Raises: OSError.
    """
    group = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        for hook in hooks:
            program = _load(code, kind, hook)
            try:
                _call(PROG_ATTACH, struct.pack("=4I", group, program, hook, ALLOW_OVERRIDE))
            finally:
                os.close(program)
    finally:
        os.close(group)


def _load(code: bytes, kind: int, hook: int) -> int:
    instructions, license_ = ctypes.create_string_buffer(code), ctypes.create_string_buffer(LICENSE)
    return _call(
        PROG_LOAD,
        struct.pack(
            "=IIQQIIQII16sII",
            kind,
            len(code) // INSTRUCTION.size,
            ctypes.addressof(instructions),
            ctypes.addressof(license_),
            *(0, 0, 0, 0, 0),
            b"quorate",
            0,
            hook,
        ),
    )


def _call(command: int, attributes: bytes) -> int:
    number = SYS_BPF.get(os.uname().machine)
    if number is None:
        raise OSError(f"the bpf(2) system call number is unknown for {os.uname().machine}")
    buffer = ctypes.create_string_buffer(attributes, ATTRIBUTES_BYTES)
    result = int(_libc.syscall(number, command, buffer, ATTRIBUTES_BYTES))
    if result < 0:
        error = ctypes.get_errno()
        raise OSError(error, f"bpf: {os.strerror(error)}")
    return result
