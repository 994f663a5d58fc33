"""Chooses the manifest of an index that runs on this host."""

import platform
from functools import cache

from agent.images.manifests import Descriptor

# Names of `uname -m`, which some build tools also write into images, and their OCI names.
MACHINES = {
    "x86_64": "amd64",
    "aarch64": "arm64",
    "armv8l": "arm",
    "armv7l": "arm",
    "armv6l": "arm",
    "i686": "386",
    "i386": "386",
    "loongarch64": "loong64",
}
# The variants that a machine runs, best first. "" stands for an image without a variant.
VARIANTS = {
    "aarch64": ("v8", "", "v8.0"),
    "armv8l": ("v8", "v7", "", "v6", "v5"),
    "armv7l": ("v7", "", "v6", "v5"),
    "armv6l": ("v6", "v5", ""),
}
# The flags in /proc/cpuinfo that each x86-64 level adds to the previous one.
AMD64_LEVELS = {
    "v2": "cx16 lahf_lm popcnt pni sse4_1 sse4_2 ssse3",
    "v3": "avx avx2 bmi1 bmi2 f16c fma abm movbe xsave",
    "v4": "avx512f avx512bw avx512cd avx512dq avx512vl",
}


def choose_platform(manifests: tuple[Descriptor, ...]) -> Descriptor:
    """Return the best manifest for this host. A manifest without a platform is the last choice.

    Raises: ValueError.
    """
    machine = platform.machine()
    architecture = MACHINES.get(machine, machine)
    ours = [
        (each.platform.variant, each)
        for each in manifests
        if each.platform is not None
        and each.platform.os in ("linux", "")
        and MACHINES.get(each.platform.architecture, each.platform.architecture) == architecture
    ]
    variants = _list_amd64_variants() if architecture == "amd64" else VARIANTS.get(machine, ("",))
    for wanted in variants:
        for variant, each in ours:
            if wanted in (variant, f"v{variant}"):
                return each
    if ours and architecture not in ("amd64", "arm"):  # Other variants cannot be detected.
        return ours[0][1]
    for each in manifests:
        if each.platform is None or not each.platform.architecture:
            return each
    known = {
        f"{each.platform.os}/{each.platform.architecture}/{each.platform.variant}".rstrip("/")
        for each in manifests
        if each.platform and each.platform.os != "unknown"  # Attestations are not images.
    }
    available = ", ".join(sorted(known)) or "none"
    raise ValueError(f"no image for this host's linux/{architecture}; available: {available}")


@cache
def _list_amd64_variants() -> tuple[str, ...]:
    """Return the baseline, which is the same on all agents, and then the levels of this CPU."""
    with open("/proc/cpuinfo", encoding="ascii", errors="replace") as file:
        flags = set(next((line for line in file if line.startswith("flags")), "").split())
    variants = ["", "v1"]
    for level, needed in AMD64_LEVELS.items():
        if not flags.issuperset(needed.split()):
            break
        variants.append(level)
    return tuple(variants)
