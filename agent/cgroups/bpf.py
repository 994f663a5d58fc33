"""BPF programs of control groups: the kernel asks them what the processes of a group may do.

A program belongs to its group and goes with it. Only groups of version 2 have programs; what is
said of a group holds for those below it that have none of their own.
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
INSTRUCTION = struct.Struct("=BBhi")  # code, registers, offset of a jump, value

_libc = ctypes.CDLL(None, use_errno=True)


def attach_program(directory: str, code: bytes, kind: int, hooks: Sequence[int]) -> None:
    """Have the kernel ask a program at each hook; it takes the place of the one before.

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
        raise OSError(f"the number of bpf(2) is not known for {os.uname().machine}")
    buffer = ctypes.create_string_buffer(attributes, ATTRIBUTES_BYTES)
    result = int(_libc.syscall(number, command, buffer, ATTRIBUTES_BYTES))
    if result < 0:
        error = ctypes.get_errno()
        raise OSError(error, f"bpf: {os.strerror(error)}")
    return result
