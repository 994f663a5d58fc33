"""The seccomp profile for OCI runtimes. It denies the same calls as the native filter."""

import errno
import os
from collections.abc import Collection, Sequence

from agent.containerizer.linux.seccomp import (
    DENIED,
    FAMILIES,
    NAMESPACE_FLAGS,
    SYS_ADMIN,
    SYS_SOCKET,
    TERMINAL_INJECTION_IOCTLS,
)

ARCHITECTURES = {"x86_64": ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86"], "aarch64": ["SCMP_ARCH_AARCH64"]}
WORD = 0xFFFFFFFF  # The kernel ignores the upper 32 bits of these arguments.

Rule = dict[str, object]


def describe_filter(capabilities: Collection[int]) -> Rule:
    """Return the `linux.seccomp` section of config.json.

    Unlike the native filter, it does not deny unknown newer calls, because profiles list calls by
    name.
    """
    rules = [
        *(_refuse(["socket"], argument=(0, WORD, family)) for family in FAMILIES),
        _refuse(["socketcall"], argument=(0, WORD, SYS_SOCKET)),
        *(_refuse(["ioctl"], argument=(1, WORD, request)) for request in TERMINAL_INJECTION_IOCTLS),
    ]
    if SYS_ADMIN not in capabilities:
        rules.append(_refuse(["clone3"], errno.ENOSYS))  # Filters cannot read its flags.
        flags = [1 << bit for bit in range(32) if NAMESPACE_FLAGS >> bit & 1]
        rules += [_refuse(["clone"], argument=(0, flag, flag)) for flag in flags]
    for capability, calls in DENIED.items():
        if capability not in capabilities:
            rules.append(_refuse(list(calls)))
    return {
        "defaultAction": "SCMP_ACT_ALLOW",
        "architectures": ARCHITECTURES[os.uname().machine],
        "syscalls": rules,
    }


def _refuse(
    names: Sequence[str], reason: int = errno.EPERM, argument: tuple[int, int, int] | None = None
) -> Rule:
    """Return a rule that denies calls, or only those matching `argument` (index, mask, value)."""
    rule: Rule = {"names": names, "action": "SCMP_ACT_ERRNO", "errnoRet": reason}
    if argument is not None:
        index, mask, value = argument
        comparison = {"index": index, "value": mask, "valueTwo": value, "op": "SCMP_CMP_MASKED_EQ"}
        rule["args"] = [comparison]
    return rule
