"""The filter of system calls as OCI runtimes want it: the same calls are refused as by our own."""

import errno
import os
from collections.abc import Collection, Sequence

from agent.containerizer.linux.seccomp import (
    DENIED,
    FAMILIES,
    NAMESPACE_FLAGS,
    SYS_ADMIN,
    TERMINAL_INJECTION_IOCTLS,
)

ARCHITECTURES = {"x86_64": "SCMP_ARCH_X86_64", "aarch64": "SCMP_ARCH_AARCH64"}
WORD = 0xFFFFFFFF  # the kernel reads no more of these arguments, so that above it tells nothing

Rule = dict[str, object]


def describe_filter(capabilities: Collection[int]) -> Rule:
    """Return the seccomp part of a configuration.

    Calls that are newer than our list are not refused as ours does it: runtimes know them by names.
    """
    rules = [
        *(_refuse(["socket"], argument=(0, WORD, family)) for family in FAMILIES),
        *(_refuse(["ioctl"], argument=(1, WORD, request)) for request in TERMINAL_INJECTION_IOCTLS),
    ]
    if SYS_ADMIN not in capabilities:
        rules.append(_refuse(["clone3"], errno.ENOSYS))  # its flags are out of reach: clone
        flags = [1 << bit for bit in range(32) if NAMESPACE_FLAGS >> bit & 1]
        rules += [_refuse(["clone"], argument=(0, flag, flag)) for flag in flags]
    for capability, calls in DENIED.items():
        if capability not in capabilities:
            rules.append(_refuse(list(calls)))
    return {
        "defaultAction": "SCMP_ACT_ALLOW",
        "architectures": [ARCHITECTURES[os.uname().machine]],
        "syscalls": rules,
    }


def _refuse(
    names: Sequence[str], reason: int = errno.EPERM, argument: tuple[int, int, int] | None = None
) -> Rule:
    """Refuse calls, or only those with an argument that is a value under a mask."""
    rule: Rule = {"names": names, "action": "SCMP_ACT_ERRNO", "errnoRet": reason}
    if argument is not None:
        index, mask, value = argument
        comparison = {"index": index, "value": mask, "valueTwo": value, "op": "SCMP_CMP_MASKED_EQ"}
        rule["args"] = [comparison]
    return rule
