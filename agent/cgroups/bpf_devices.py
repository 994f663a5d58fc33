"""The device allowlist for cgroup v2, as a small BPF program."""

from collections.abc import Sequence

from agent.cgroups.bpf import INSTRUCTION, attach_program

DEVICE_PROGRAM, DEVICE_HOOK = 15, 6  # BPF_PROG_TYPE_CGROUP_DEVICE, BPF_CGROUP_DEVICE
BLOCK, CHARACTER = 1, 2
ANY = -1
DEFAULT_DEVICES = (  # null, zero, full, random, urandom, tty, ptmx and pseudo-terminals
    *((CHARACTER, 1, minor) for minor in (3, 5, 7, 8, 9)),
    *((CHARACTER, 5, 0), (CHARACTER, 5, 2), (CHARACTER, 136, ANY)),
)
LOAD_WORD, AND, SET, EXIT, JUMP_IF_NOT = 0x61, 0x57, 0xB7, 0x95, 0x55
RESULT, CONTEXT, KIND, MAJOR, MINOR = 0, 1, 2, 3, 4  # registers

Device = tuple[int, int, int]  # type, major, minor


def allow_devices(directory: str, others: Sequence[Device]) -> None:
    """Allow a cgroup to open only the default devices and `others`.

    Raises: OSError.
    """
    attach_program(directory, assemble((*DEFAULT_DEVICES, *others)), DEVICE_PROGRAM, (DEVICE_HOOK,))


def assemble(devices: Sequence[Device]) -> bytes:
    """Return a program that returns 1 (allow) for `devices` and 0 (deny) for all others."""
    code = [
        # The upper 16 bits hold the access mode.
        *((LOAD_WORD, CONTEXT << 4 | KIND, 0, 0), (AND, KIND, 0, 0xFFFF)),
        *((LOAD_WORD, CONTEXT << 4 | MAJOR, 4, 0), (LOAD_WORD, CONTEXT << 4 | MINOR, 8, 0)),
    ]
    for kind, major, minor in devices:
        checks = [(KIND, kind), (MAJOR, major)] + ([] if minor == ANY else [(MINOR, minor)])
        for index, (register, value) in enumerate(checks):
            code.append((JUMP_IF_NOT, register, len(checks) - index + 1, value))
        code += [(SET, RESULT, 0, 1), (EXIT, 0, 0, 0)]
    code += [(SET, RESULT, 0, 0), (EXIT, 0, 0, 0)]
    return b"".join(INSTRUCTION.pack(*each) for each in code)
